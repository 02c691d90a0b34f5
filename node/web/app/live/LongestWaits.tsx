import { ChevronRight, CircleCheck, TriangleAlert } from "lucide-react";
import { t } from "@/i18n";
import { Avatar, EmptyState, Panel, usePager } from "@/ui";
import styles from "./Live.module.css";
import { duration, waitingName } from "./model";

interface Wait {
  conversation: string;
  customer?: string | null;
  contact_name?: string | null;
  waited_ms: number;
  detail: string;
  isLate?: boolean;
}

export function WaitTime({ ms, isLate }: { ms?: number | null; isLate?: boolean }) {
  return (
    <span className={styles.waitTime} data-late={isLate || undefined}>
      {isLate && <TriangleAlert size={13} role="img" aria-label={t("live.overTarget")} />}
      {duration(ms)}
    </span>
  );
}

export function LongestWaits({ waits, onOpen }: { waits: Wait[]; onOpen?: (conversation: string) => void }) {
  const { rows, pager } = usePager(waits, 10);
  return (
    <Panel title={t("live.longestWaits")} className={styles.waits}>
      {rows.length === 0 && <EmptyState compact icon={CircleCheck} tone="success" title={t("live.noWaits")} />}
      <ol className={styles.list}>
        {rows.map((wait) => (
          <li key={wait.conversation}>
            <button
              type="button"
              className={styles.item}
              disabled={!onOpen}
              onClick={() => onOpen?.(wait.conversation)}
            >
              <Avatar name={wait.customer && waitingName(wait)} size="sm" />
              <span className={styles.itemText}>
                <strong className="truncate">{waitingName(wait)}</strong>
                <span className="truncate">{wait.detail}</span>
              </span>
              <WaitTime ms={wait.waited_ms} isLate={wait.isLate} />
              {onOpen && <ChevronRight size={14} className={styles.muted} />}
            </button>
          </li>
        ))}
      </ol>
      {pager}
    </Panel>
  );
}
