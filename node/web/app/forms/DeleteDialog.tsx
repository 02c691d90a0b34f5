import { skipToken, useQuery } from "@tanstack/react-query";
import { CircleAlert, Info } from "lucide-react";
import { Fragment, type ReactNode } from "react";
import { Link } from "react-aria-components";
import { t } from "@/i18n";
import { ConfirmDialog, Skeleton } from "@/ui";
import styles from "./DeleteDialog.module.css";
import type { Target } from "./dependents";
import { fetchImpact, type Impact } from "./impact";
import { Hint } from "./layout";

const NAMES_MAX = 5;

interface DeleteDialogProps {
  title: string;
  confirmLabel?: string;
  /** What to count. Omit it for something that was never saved. */
  target?: Target;
  /** The lines that the page already knows, such as references in a draft. */
  known?: Impact[];
  onDelete: () => unknown;
  onClose: () => void;
  /** What the deletion does. */
  children?: ReactNode;
}

function Line({ impact: { text, names = [], paths = [], blocks } }: { impact: Impact }) {
  const shown = names.slice(0, NAMES_MAX).map((name, index) => ({ name, path: paths[index], key: index }));
  const count = names.length - NAMES_MAX;
  return (
    <li data-blocks={blocks || undefined}>
      {blocks ? <CircleAlert role="img" aria-label={t("settings.delete.blocks")} /> : <Info />}
      <div>
        {text}
        {shown.length > 0 && (
          <Hint>
            {shown.map(({ name, path, key }) => (
              <Fragment key={key}>
                {key > 0 && ", "}
                {path ? <Link href={path}>{name}</Link> : name}
              </Fragment>
            ))}
            {count > 0 && ` ${t("settings.delete.more", { count })}`}
          </Hint>
        )}
      </div>
    </li>
  );
}

/** Asks before a deletion, and says what it affects and how much. Something that is in use cannot be deleted. */
export function DeleteDialog(props: DeleteDialogProps) {
  const { title, confirmLabel = t("common.delete"), target, known = [], onDelete, onClose, children } = props;
  const { data, isLoading } = useQuery({
    queryKey: ["deletion-impact", target],
    queryFn: target ? () => fetchImpact(target) : skipToken,
    staleTime: 0,
    gcTime: 0,
  });
  const impacts = [...(data?.impacts ?? []), ...known];
  const isBlocked = impacts.some(({ blocks }) => blocks);
  return (
    <ConfirmDialog
      isOpen
      isDanger
      isDisabled={isLoading || isBlocked}
      title={title}
      confirmLabel={confirmLabel}
      onConfirm={onDelete}
      onOpenChange={onClose}
    >
      <div className={styles.body} aria-live="polite" aria-busy={isLoading}>
        <div>{isBlocked ? t("settings.delete.blocked") : children}</div>
        {isLoading && <Skeleton height={40} />}
        {!isLoading && impacts.length > 0 && (
          <ul className={styles.impacts}>
            {impacts.map((impact) => (
              <Line key={impact.text} impact={impact} />
            ))}
          </ul>
        )}
        {data?.isComplete === false && <Hint>{t("settings.delete.incomplete")}</Hint>}
      </div>
    </ConfirmDialog>
  );
}
