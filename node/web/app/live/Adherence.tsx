import { CircleCheck } from "lucide-react";
import { statusName, statusOf } from "@/agent/status";
import { api, unwrap, useCan, useWatchedQuery, type WatchSource } from "@/data";
import { t } from "@/i18n";
import { Avatar, Banner, EmptyState, formatTime, Panel, usePager } from "@/ui";
import styles from "./Live.module.css";
import { duration, percent } from "./model";

const TIMEOUT_MS = 10_000;

const fetchAdherence = () =>
  unwrap(api.GET("/v1/workforce/adherence/live", { signal: AbortSignal.timeout(TIMEOUT_MS) }));
type LiveAdherence = Awaited<ReturnType<typeof fetchAdherence>>;

const source: WatchSource<LiveAdherence> = {
  queryKey: ["workforce", "adherence", "live"],
  topic: "adherence",
  fetch: fetchAdherence,
  read: (items) => items.get("adherence") as LiveAdherence,
};

/** The agents whose status does not match their schedule. It is hidden while nobody is scheduled. */
export function Adherence({ now, onOpen }: { now: number; onOpen?: (agent: string) => void }) {
  const { data, error } = useWatchedQuery(source, { enabled: useCan("workforce:read") });
  const { rows, pager } = usePager(data?.deviations ?? [], 6);
  if (!data || data.on_shift + data.deviations.length === 0) return null;
  const { adherent, on_shift: total } = data;
  return (
    <Panel
      title={t("live.adherence")}
      meta={total > 0 && t("live.adherence.share", { share: percent(adherent / total), adherent, total })}
    >
      {error && <Banner tone="danger">{t("live.stale", { time: formatTime(data.at_ms) })}</Banner>}
      {rows.length === 0 && <EmptyState compact icon={CircleCheck} tone="success" title={t("live.adherence.all")} />}
      <ol className={styles.list}>
        {rows.map(({ agent, name, scheduled, presence, since_ms }) => (
          <li key={agent}>
            <button type="button" className={styles.item} disabled={!onOpen} onClick={() => onOpen?.(agent)}>
              <Avatar name={name} size="sm" />
              <span className={styles.itemText}>
                <strong className="truncate">{name}</strong>
                <span>{t(`live.adherence.${scheduled}`, { status: statusName(statusOf(presence)) })}</span>
              </span>
              <span className={styles.waitTime} data-late={scheduled === "work" || undefined}>
                {duration(now - since_ms)}
              </span>
            </button>
          </li>
        ))}
      </ol>
      {pager}
    </Panel>
  );
}
