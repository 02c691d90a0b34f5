import clsx from "clsx";
import { ArrowLeft, ChevronRight } from "lucide-react";
import { createContext, type ReactNode, useState } from "react";
import { t } from "@/i18n";
import { usePageLocation } from "@/navigation/location";
import { ErrorState, LinkButton, PageHeader, SkeletonRows, useIsPhone, usePageTitle } from "@/ui";
import styles from "./Kit.module.css";

/** The element below the scrolling content, which holds the save bar. */
export const PageFooter = createContext<HTMLElement | null>(null);

interface SettingsPageProps {
  /** Defaults to the title in the page table, along with its description. */
  title?: string;
  description?: ReactNode;
  /** The path of the parent page. */
  back?: string;
  actions?: ReactNode;
  /** For a table with many columns. */
  wide?: boolean;
  /** A preview or test panel. It moves below the content on a narrow screen. */
  aside?: ReactNode;
  children: ReactNode;
}

/** A header above a scrolling column of cards. */
export function SettingsPage({ title, description, back, actions, wide, aside, children }: SettingsPageProps) {
  const page = usePageLocation();
  const isPhone = useIsPhone();
  const [footer, setFooter] = useState<HTMLElement | null>(null);
  const heading = title ?? page.title;
  const introduction = description ?? (heading === page.title && !back ? page.description : undefined);
  // On a phone, the navigation is a page of its own.
  const parent = back ?? (isPhone && page.base.replace(/\/[^/]*$/, ""));
  usePageTitle(heading);
  const start = parent && (
    <LinkButton href={parent} variant="ghost" size="sm" icon={ArrowLeft} aria-label={t("common.back")} />
  );
  return (
    <PageFooter value={footer}>
      <PageHeader title={heading} start={start} className={styles.header}>
        {actions}
      </PageHeader>
      <div className={styles.scroller}>
        <div className={clsx(styles.page, wide && styles.wide, Boolean(aside) && styles.split)}>
          {introduction && <p className={styles.introduction}>{introduction}</p>}
          <div className={styles.stack}>{children}</div>
          {aside && <div className={clsx(styles.stack, styles.aside)}>{aside}</div>}
        </div>
      </div>
      <div ref={setFooter} />
    </PageFooter>
  );
}

interface LoadedProps<Data> {
  query: { data: Data | undefined; error: unknown; refetch: () => unknown };
  children: (data: Data) => ReactNode;
}

/** Shows a skeleton or an error until a query has data. */
export function Loaded<Data>({ query, children }: LoadedProps<Data>): ReactNode {
  if (query.data !== undefined) return children(query.data);
  return query.error ? <ErrorState error={query.error} onRetry={() => query.refetch()} /> : <SkeletonRows count={4} />;
}

interface AdvancedProps {
  title?: string;
  defaultOpen?: boolean;
  /** Renders the content only once it has been opened. Turn this off while the content has an error to show. */
  isLazy?: boolean;
  children: ReactNode;
}

/** Folds expert settings away. `SettingsForm` opens it if one of them has an error. */
export function Advanced({ title, defaultOpen, isLazy, children }: AdvancedProps) {
  const [wasOpened, setOpened] = useState(defaultOpen);
  const [isInitiallyOpen] = useState(defaultOpen);
  return (
    <details open={isInitiallyOpen} className={styles.advanced} onToggle={() => setOpened(true)}>
      <summary>
        <ChevronRight size={14} />
        <span className="truncate">{title ?? t("settings.advanced")}</span>
      </summary>
      <div className={styles.stack}>{(wasOpened || !isLazy) && children}</div>
    </details>
  );
}

/** Puts fields side by side where there is room. */
export function FieldRow({ children }: { children: ReactNode }) {
  return <div className={styles.fieldRow}>{children}</div>;
}

/** A row of buttons or badges. */
export function Actions({ children }: { children: ReactNode }) {
  return <div className={styles.actions}>{children}</div>;
}

export function Hint({ children }: { children: ReactNode }) {
  return <p className={styles.hint}>{children}</p>;
}
