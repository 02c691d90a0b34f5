import { useMutation } from "@tanstack/react-query";
import { Undo2 } from "lucide-react";
import { errorMessage, useCan } from "@/data";
import { Actions, Hint, HistoryButton, HistoryEntry, HistoryList, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, formatDateTime } from "@/ui";
import type { AuditRecord } from "./auditEvents";
import { useAuditLog } from "./auditLog";

interface AuditHistoryProps {
  filter: (record: AuditRecord) => boolean;
  /** Returns a function that reverts a record's change, if that is possible. */
  revertOf?: (record: AuditRecord) => (() => Promise<unknown>) | undefined;
}

/** Continues a search of the audit log, and says how far back it has read. */
export function OlderEvents({ query, sinceMs }: ReturnType<typeof useAuditLog>) {
  return (
    <Actions>
      <Button isPending={query.isFetching} onPress={() => query.fetchNextPage()}>
        {t("audit.older")}
      </Button>
      <Hint>{query.error ? errorMessage(query.error) : t("audit.since", { date: formatDateTime(sinceMs) })}</Hint>
    </Actions>
  );
}

function Entries({ filter, revertOf, onClose }: AuditHistoryProps & { onClose: () => void }) {
  const log = useAuditLog(({ record }) => filter(record));
  const { query, matches } = log;
  const revert = useMutation({ mutationFn: async (record: AuditRecord) => revertOf?.(record)?.(), onSuccess: onClose });
  return (
    <Loaded query={query}>
      {() => (
        <HistoryList>
          {matches.map(({ record, actor, text, detail }) => {
            const isTarget = revert.variables === record;
            return (
              <HistoryEntry key={record.number} author={actor} by={record.by ?? ""} at={record.at_ms}>
                <div>
                  {text}
                  {detail && <Hint>{detail}</Hint>}
                </div>
                {isTarget && revert.error && <Banner tone="danger">{errorMessage(revert.error)}</Banner>}
                {revertOf?.(record) && (
                  <Actions>
                    <Button
                      size="sm"
                      icon={Undo2}
                      isPending={isTarget && revert.isPending}
                      onPress={() => revert.mutate(record)}
                    >
                      {t("audit.revert")}
                    </Button>
                  </Actions>
                )}
              </HistoryEntry>
            );
          })}
          {!matches.length && !query.hasNextPage && <li>{t("audit.noChanges")}</li>}
          {query.hasNextPage && (
            <li>
              <OlderEvents {...log} />
            </li>
          )}
        </HistoryList>
      )}
    </Loaded>
  );
}

/** The History button of a page whose settings have no versions. It needs the `audit` and `people` catalogs. */
export function AuditHistory(props: AuditHistoryProps) {
  return useCan("audit:read") && <HistoryButton>{(close) => <Entries {...props} onClose={close} />}</HistoryButton>;
}
