import type { Presence } from "@kaiwa/sdk";
import { statusName, statusOf } from "@/agent/status";
import { Loaded } from "@/forms";
import { locale, t } from "@/i18n";
import { EmptyState, Table } from "@/ui";
import { formatValue } from "./format";
import { LoadMore } from "./LoadMore";
import type { Metric } from "./model";
import type { useAgentIntervals } from "./queries";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

export function presenceName(presence?: Presence | null): string {
  if (!presence) return t("reports.intervals.online");
  if (typeof presence === "object" && "disconnected" in presence) return t("reports.intervals.disconnected");
  return statusName(statusOf(presence));
}

/** The intervals behind a number of the Agent time report. */
export function IntervalTable({ metric, result }: { metric: Metric; result: ReturnType<typeof useAgentIntervals> }) {
  const { timeZone } = useReportUrl();
  const time = new Intl.DateTimeFormat(locale, { timeStyle: "short", timeZone });
  const dateTime = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "short", timeZone });
  const hasStatus = metric.key === "online_time";
  const hasWeight = metric.unit !== "duration";
  const formatWeight = (weight: number) =>
    metric.key === "offer_acceptance"
      ? t("reports.intervals.offers", { count: weight })
      : formatValue({ unit: "duration" }, weight);
  return (
    <Loaded query={result}>
      {({ pages }) => {
        const intervals = pages.flatMap((page) => page.intervals);
        if (!intervals.length) return <EmptyState compact title={t("reports.empty")} />;
        return (
          <>
            <Table label={metric.label} className={styles.intervals}>
              <thead>
                <tr>
                  <th scope="col">{t("reports.by.agent")}</th>
                  {hasStatus && <th scope="col">{t("reports.intervals.status")}</th>}
                  <th scope="col">{t("reports.intervals.start")}</th>
                  <th scope="col">{t("reports.intervals.end")}</th>
                  <th scope="col" data-numeric>
                    {hasStatus ? t("reports.intervals.duration") : metric.label}
                  </th>
                  {hasWeight && (
                    <th scope="col" data-numeric>
                      {t("reports.intervals.weight")}
                    </th>
                  )}
                </tr>
              </thead>
              <tbody>
                {intervals.map(({ agent, agent_name, status, start_ms, end_ms, value, weight, ongoing }) => (
                  <tr key={`${agent} ${start_ms}`}>
                    <th scope="row">{agent_name ?? t("reports.intervals.deletedAgent")}</th>
                    {hasStatus && <td>{presenceName(status)}</td>}
                    <td>{dateTime.format(start_ms)}</td>
                    <td>{ongoing ? t("reports.intervals.ongoing") : time.format(end_ms)}</td>
                    <td data-numeric>{formatValue(metric, value)}</td>
                    {hasWeight && <td data-numeric>{formatWeight(weight ?? 0)}</td>}
                  </tr>
                ))}
              </tbody>
            </Table>
            <LoadMore result={result} />
          </>
        );
      }}
    </Loaded>
  );
}
