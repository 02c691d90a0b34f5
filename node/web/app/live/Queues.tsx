import type { Schemas } from "@kaiwa/sdk";
import { Link } from "@tanstack/react-router";
import { GoalValue } from "@/charts";
import { nextStep } from "@/data";
import { t } from "@/i18n";
import { Badge, EmptyState, formatNumber, Panel, Table, usePager } from "@/ui";
import styles from "./Live.module.css";
import { WaitTime } from "./LongestWaits";
import { byName, isOverTarget, isUnstaffed, percent } from "./model";

const COLUMNS = ["waiting", "longestWait", "offers", "serving", "available", "serviceLevel", "abandoned"] as const;
const PAGE_SIZE = 10;

interface QueuesProps {
  queues: Schemas["WallboardQueue"][];
  isTv: boolean;
  /** Opens a conversation. Absent if the user may not read conversations. */
  onOpen?: (conversation: string) => void;
}

export function Queues({ queues, isTv, onOpen }: QueuesProps) {
  // Rows keep their place unless some are out of sight.
  const urgency = (queue: Schemas["WallboardQueue"]) =>
    Number((isTv || queues.length > PAGE_SIZE) && (isOverTarget(queue) || isUnstaffed(queue)));
  const sorted = queues.toSorted((a, b) => urgency(b) - urgency(a) || byName(a, b));
  const { rows, pager } = usePager(sorted, PAGE_SIZE);
  return (
    <Panel title={t("live.queues")}>
      <Table label={t("live.queues")}>
        <thead>
          <tr>
            <th>{t("live.queue")}</th>
            {COLUMNS.map((column) => (
              <th key={column} data-numeric>
                {t(`live.metric.${column}`)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((queue) => {
            const { id, name, now, recent, first } = queue;
            const wait = <WaitTime ms={now.longest_wait_ms} isLate={isOverTarget(queue)} />;
            return (
              <tr key={id}>
                <th scope="row">
                  <span className={styles.name}>
                    {onOpen ? (
                      <Link to="/inbox/$view" params={{ view: "all" }} search={{ queue: id }} className={styles.link}>
                        {name}
                      </Link>
                    ) : (
                      name
                    )}
                    {!queue.open && <Badge>{t("live.closed")}</Badge>}
                  </span>
                </th>
                <td data-numeric>{formatNumber(now.waiting)}</td>
                <td data-numeric>
                  {first && onOpen ? (
                    <button type="button" className={styles.link} onClick={() => onOpen(first)}>
                      {wait}
                    </button>
                  ) : (
                    wait
                  )}
                </td>
                <td data-numeric>{formatNumber(now.offers)}</td>
                <td data-numeric>{formatNumber(now.serving)}</td>
                <td data-numeric>
                  {isUnstaffed(queue) ? <Badge tone="danger">{t("common.none")}</Badge> : formatNumber(now.available)}
                </td>
                <td data-numeric>
                  <GoalValue share={recent.service_level} goal={queue.service_level_goal}>
                    {percent(recent.service_level)}
                  </GoalValue>
                </td>
                <td data-numeric>{formatNumber(recent.abandoned)}</td>
              </tr>
            );
          })}
        </tbody>
      </Table>
      {rows.length === 0 && <EmptyState compact title={t("live.noQueues")} description={nextStep()} />}
      {pager}
    </Panel>
  );
}
