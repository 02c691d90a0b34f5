import { t } from "@/i18n";
import { ErrorState, LinkButton, Panel, Table } from "@/ui";
import { formatValue } from "../format";
import { ListSheet } from "../ListSheet";
import { useSummary } from "../queries";
import { toSearch, useReportUrl } from "../useReportUrl";
import styles from "./Insights.module.css";
import { Count } from "./parts";

const METRIC = "bot_handoffs";

/** Why the bots of the report handed conversations off. */
export function HandoffReasons() {
  const { query, search, href } = useReportUrl();
  const { data, error, refetch } = useSummary({ ...query, by: "handoff_reason", compare: "none" });
  if (!data) return error && <ErrorState compact error={error} onRetry={() => refetch()} />;
  const column = data.metrics.findIndex(({ key }) => key === METRIC);
  const total = data.current.totals[column]?.conversations;
  if (!total) return null;
  const reasons = data.rows
    .map(({ key, label, values }) => ({ key, label, count: values[column]?.conversations ?? 0 }))
    .filter(({ count }) => count)
    .sort((a, b) => b.count - a.count);
  const { from, to, time_zone, queue, channel, tag } = query;
  const gaps = `/reports/content-gaps?${toSearch({ from, to, time_zone, queue, channel, tag })}`;
  const title = t("insights.handoffs.title");
  return (
    <Panel
      title={title}
      action={
        <LinkButton size="sm" href={gaps}>
          {t("insights.handoffs.gaps")}
        </LinkButton>
      }
    >
      <Table label={title} className={styles.table}>
        <thead>
          <tr>
            <th scope="col">{data.by_label}</th>
            <td data-wide />
            <th scope="col" data-numeric>
              {data.metrics[column]?.label}
            </th>
            <th scope="col" data-numeric>
              {t("insights.topics.share")}
            </th>
          </tr>
        </thead>
        <tbody>
          {reasons.map(({ key, label, count }) => (
            <tr key={key}>
              <th scope="row">{label}</th>
              <td data-wide>
                <div className={styles.bar}>
                  <div style={{ width: `${(100 * count) / total}%` }} />
                </div>
              </td>
              <td data-numeric>
                <Count value={count} href={href({ list: METRIC, row: key, rows: data.by })} />
              </td>
              <td data-numeric>{formatValue({ unit: "percent" }, count / total)}</td>
            </tr>
          ))}
        </tbody>
      </Table>
      {search.get("rows") === data.by && <ListSheet summary={data} />}
    </Panel>
  );
}
