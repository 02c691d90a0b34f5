import { locale, t } from "@/i18n";
import { ErrorState, formatDuration, Panel, Table, usePager } from "@/ui";
import { presenceName } from "./IntervalTable";
import { useAgentIntervals } from "./queries";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

const PAGE_SIZE = 10;

/** How long each agent was in each status. */
export function StatusTotals() {
  const { query } = useReportUrl();
  const { data, error, refetch } = useAgentIntervals({
    ...query,
    report: "workload",
    metric: "online_time",
    by_status: true,
  });
  const agents = new Map<string, { id: string; name: string; times: Map<string, number> }>();
  for (const { agent, agent_name, status, value } of data?.pages[0]?.intervals ?? []) {
    const id = String(agent);
    const name = agent_name ?? t("reports.intervals.deletedAgent");
    const row = agents.get(id) ?? { id, name, times: new Map<string, number>() };
    const column = presenceName(status);
    row.times.set(column, (row.times.get(column) ?? 0) + value);
    agents.set(id, row);
  }
  const sorted = [...agents.values()].sort((a, b) => a.name.localeCompare(b.name, locale));
  const { rows, pager } = usePager(sorted, PAGE_SIZE, JSON.stringify(query));
  if (!data) return error && <ErrorState compact error={error} onRetry={() => refetch()} />;
  if (!rows.length) return null;
  const statuses = [...new Set([presenceName("available"), ...sorted.flatMap(({ times }) => [...times.keys()])])];
  const title = t("reports.statuses");
  return (
    <Panel title={title}>
      <Table label={title}>
        <thead>
          <tr>
            <th scope="col">{t("reports.by.agent")}</th>
            {statuses.map((status) => (
              <th key={status} scope="col" data-numeric>
                {status}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ id, name, times }) => (
            <tr key={id}>
              <th scope="row">{name}</th>
              {statuses.map((status) => (
                <td key={status} data-numeric>
                  {times.has(status) ? formatDuration(times.get(status) ?? 0) : "–"}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </Table>
      {pager}
      <p className={styles.note}>{t("reports.statuses.hint")}</p>
    </Panel>
  );
}
