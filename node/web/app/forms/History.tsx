import { type QueryKey, useMutation, useQuery } from "@tanstack/react-query";
import { HistoryIcon, Undo2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { errorMessage, useNames } from "@/data";
import { t } from "@/i18n";
import { Avatar, Badge, Banner, Button, IconButton, RelativeTime, Sheet, useIsPhone } from "@/ui";
import styles from "./History.module.css";
import { Actions, Hint, Loaded } from "./layout";

export interface Version {
  version: number;
  at_ms: number;
  /** An agent ID, or `admin` and the name of a key. */
  by: string;
  note?: string;
}

interface HistoryProps<V extends Version> {
  queryKey: QueryKey;
  /** Returns the versions, newest first. */
  load: () => Promise<V[]>;
  renderChanges: (version: V, previous: V | undefined) => ReactNode;
  canRevert?: (version: V) => boolean;
  /** The panel closes when this resolves, and shows the error if it rejects. */
  onRevert?: (version: V) => unknown;
}

const PAGE_SIZE = 10;

/** Returns a function that names the author of a version. */
export function useAuthorName(): (by: string) => string {
  const { agentName } = useNames();
  return (by) =>
    by.startsWith("agt_") ? agentName(by) : t("settings.history.api", { name: by.replace(/^admin /, "") });
}

export const HistoryList = ({ children }: { children: ReactNode }) => <ol className={styles.versions}>{children}</ol>;

interface HistoryEntryProps {
  /** The author's name. */
  author: string;
  by: Version["by"];
  at: number;
  isCurrent?: boolean;
  children: ReactNode;
}

export function HistoryEntry({ author, by, at, isCurrent, children }: HistoryEntryProps) {
  return (
    <li>
      <Actions>
        <Avatar name={author} size="xs" kind={by.startsWith("agt_") ? "person" : "bot"} />
        <strong>{author}</strong>
        <Hint>
          <RelativeTime at={at} />
        </Hint>
        {isCurrent && <Badge tone="accent">{t("settings.history.current")}</Badge>}
      </Actions>
      {children}
    </li>
  );
}

function Versions<V extends Version>(props: HistoryProps<V> & { onClose: () => void }) {
  const { queryKey, load, renderChanges, canRevert = () => true, onRevert, onClose } = props;
  const query = useQuery({ queryKey, queryFn: load, staleTime: 0, gcTime: 0 });
  const revert = useMutation({ mutationFn: async (version: V) => onRevert?.(version), onSuccess: onClose });
  const [limit, setLimit] = useState(PAGE_SIZE);
  const authorName = useAuthorName();
  return (
    <Loaded query={query}>
      {(versions) => (
        <HistoryList>
          {versions.slice(0, limit).map((version, index) => {
            const isTarget = revert.variables?.version === version.version;
            return (
              <HistoryEntry
                key={version.version}
                author={authorName(version.by)}
                by={version.by}
                at={version.at_ms}
                isCurrent={index === 0}
              >
                {version.note && <Hint>{version.note}</Hint>}
                {renderChanges(version, versions[index + 1])}
                {isTarget && revert.error && <Banner tone="danger">{errorMessage(revert.error)}</Banner>}
                {index > 0 && onRevert && canRevert(version) && (
                  <Actions>
                    <Button
                      size="sm"
                      icon={Undo2}
                      isPending={isTarget && revert.isPending}
                      onPress={() => revert.mutate(version)}
                    >
                      {t("settings.history.revert")}
                    </Button>
                  </Actions>
                )}
              </HistoryEntry>
            );
          })}
          {!versions.length && <li>{t("settings.history.none")}</li>}
          {versions.length > limit && (
            <li>
              <Button onPress={() => setLimit(limit + PAGE_SIZE)}>{t("common.loadMore")}</Button>
            </li>
          )}
        </HistoryList>
      )}
    </Loaded>
  );
}

/** A button for a page's header, which opens a panel. `children` receives a function that closes it. */
export function HistoryButton({ children }: { children: (close: () => void) => ReactNode }) {
  const [isOpen, setOpen] = useState(false);
  const isPhone = useIsPhone();
  const label = t("settings.history");
  const button = { icon: HistoryIcon, variant: "ghost", onPress: () => setOpen(true) } as const;
  return (
    <>
      {isPhone ? <IconButton {...button} label={label} /> : <Button {...button}>{label}</Button>}
      <Sheet title={label} isOpen={isOpen} onOpenChange={setOpen} className={styles.sheet}>
        {children(() => setOpen(false))}
      </Sheet>
    </>
  );
}

/** Shows who changed what, and reverts to an earlier version. */
export function History<V extends Version>(props: HistoryProps<V>) {
  return <HistoryButton>{(close) => <Versions {...props} onClose={close} />}</HistoryButton>;
}
