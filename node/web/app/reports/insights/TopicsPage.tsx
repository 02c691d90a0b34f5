import { Shapes, TrendingDown, TrendingUp } from "lucide-react";
import { Link } from "react-aria-components";
import { Chart } from "@/charts";
import { Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Badge, EmptyState, Panel, Select, Table, usePager } from "@/ui";
import { formatPeriod, formatValue, pointLabels } from "../format";
import { oneOf } from "../model";
import { Definitions } from "../ReportActions";
import reports from "../Reports.module.css";
import { Toolbar } from "../Toolbar";
import { useReportUrl } from "../useReportUrl";
import { EvidenceSheet } from "./EvidenceSheet";
import styles from "./Insights.module.css";
import { Count, Coverage, Examples, methodOf } from "./parts";
import { FILTERS, type Topic, type TopicReport, useTopics } from "./queries";

const PAGE_SIZE = 25;
const SORTS = ["count", "growth"] as const;
const TERMS = ["topic", "count", "share", "previous", "trend", "other"] as const;
/** Stands for the conversations without a topic in the URL. No label has this form. */
const OTHER = "-";

export function TopicsPage() {
  const result = useTopics();
  const terms = TERMS.map((id) => ({
    label: t(`insights.topics.${id}`),
    definition: t(`insights.topics.${id}.definition`),
  }));
  return (
    <SettingsPage wide actions={result.data && <Definitions terms={[...terms, methodOf(result.data.coverage)]} />}>
      <Toolbar dimensions={FILTERS}>{false}</Toolbar>
      <Coverage result={result} />
      <Loaded query={result}>
        {(report) => (
          <>
            <Topics report={report} />
            <TopicSheet report={report} />
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}

function Topics({ report: { topics, other } }: { report: TopicReport }) {
  const { query, search, href, go } = useReportUrl();
  const sort = oneOf(SORTS, search.get("sort")) ?? "count";
  const rank = ({ count, previous }: Topic) => count - (sort === "growth" ? previous.length : 0);
  const { rows, pager } = usePager(
    topics.toSorted((a, b) => rank(b) - rank(a)),
    PAGE_SIZE,
    JSON.stringify([query, sort]),
  );
  const total = topics.reduce((sum, { count }) => sum + count, other.length);
  const peak = topics.reduce((most, { series }) => Math.max(most, ...series.map((ids) => ids.length)), 1);
  const share = (count: number) => formatValue({ unit: "percent" }, count / (total || 1));
  const title = t("insights.topics.title");
  const sorts = SORTS.map((id) => ({ id, label: t(`insights.topics.sort.${id}`) }));
  if (!topics.length)
    return (
      <EmptyState icon={Shapes} title={t("insights.topics.empty")} description={t("insights.topics.empty.hint")} />
    );
  return (
    <Panel
      title={title}
      meta={topics.length}
      action={
        <Select
          size="sm"
          aria-label={t("reports.order")}
          items={sorts}
          value={sort}
          onChange={(sort) => go({ sort })}
        />
      }
    >
      <Table label={title} className={styles.table}>
        <thead>
          <tr>
            <th scope="col">{t("insights.topics.topic")}</th>
            <th scope="col" data-wide>
              {t("insights.topics.trend")}
            </th>
            <th scope="col" data-numeric>
              {t("insights.topics.count")}
            </th>
            <th scope="col" data-numeric data-wide>
              {t("insights.topics.share")}
            </th>
            <th scope="col" data-numeric data-wide>
              {t("insights.topics.previous")}
            </th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ label, examples, count, previous, series, trend }) => (
            <tr key={label}>
              <th scope="row">
                <div className={styles.heading}>
                  <Link href={href({ list: label })}>
                    <bdi>{label}</bdi>
                  </Link>
                  {trend === "rising" && (
                    <Badge tone="warning" icon={TrendingUp}>
                      {t("insights.topics.rising")}
                    </Badge>
                  )}
                  {trend === "falling" && <Badge icon={TrendingDown}>{t("insights.topics.falling")}</Badge>}
                </div>
                <p className={styles.example}>
                  <bdi>{examples[0]}</bdi>
                </p>
              </th>
              <td data-wide>
                <Sparkline values={series.map((ids) => ids.length)} peak={peak} />
              </td>
              <td data-numeric>
                <Count value={count} href={href({ list: label })} />
              </td>
              <td data-numeric data-wide>
                {share(count)}
              </td>
              <td data-numeric data-wide>
                <Count value={previous.length} href={href({ list: label, previous: "true" })} />
              </td>
            </tr>
          ))}
        </tbody>
        {other.length > 0 && (
          <tfoot>
            <tr>
              <th scope="row">{t("insights.topics.other")}</th>
              <td data-wide />
              <td data-numeric>
                <Count value={other.length} href={href({ list: OTHER })} />
              </td>
              <td data-numeric data-wide>
                {share(other.length)}
              </td>
              <td data-wide />
            </tr>
          </tfoot>
        )}
      </Table>
      {pager}
    </Panel>
  );
}

function Sparkline({ values, peak }: { values: number[]; peak: number }) {
  const bars = values.map((value, index) => `M${index + 0.15} ${peak}v${-value}h0.7v${value}z`);
  return (
    <svg
      role="img"
      aria-label={values.join(", ")}
      className={styles.sparkline}
      viewBox={`0 0 ${values.length} ${peak}`}
      preserveAspectRatio="none"
    >
      <path d={bars.join("")} />
    </svg>
  );
}

function TopicSheet({ report }: { report: TopicReport }) {
  const { query, search, timeZone, go } = useReportUrl();
  const sheet = { timeZone, onClose: () => go({ list: undefined, point: undefined, previous: undefined }) };
  if (search.get("list") === OTHER)
    return (
      <EvidenceSheet {...sheet} title={t("insights.topics.other")} ids={report.other}>
        <p className={reports.muted}>{t("insights.topics.other.definition")}</p>
      </EvidenceSheet>
    );
  const topic = report.topics.find(({ label }) => label === search.get("list"));
  if (!topic) return null;
  const period = { ...query, series: report.starts_ms.map((start_ms) => ({ start_ms })) };
  const labels = pointLabels(report, period);
  const scopes = [
    { id: "all", label: formatPeriod(query), ids: topic.series.toReversed().flat(), url: {} },
    { id: "previous", label: t("insights.topics.previous"), ids: topic.previous, url: { previous: "true" } },
    ...labels.map((label, point) => ({ id: String(point), label, ids: topic.series[point] ?? [], url: { point } })),
  ];
  const selected = search.has("previous") ? "previous" : (search.get("point") ?? "all");
  const scopeOf = (wanted: string) => scopes.find(({ id }) => id === wanted);
  const select = (id: string) => go({ point: undefined, previous: undefined, ...scopeOf(id)?.url });
  return (
    <EvidenceSheet {...sheet} title={topic.label} ids={scopeOf(selected)?.ids ?? []}>
      <Examples questions={topic.examples} />
      <div className={styles.chart}>
        <Chart
          label={t("insights.topics.trend")}
          labels={pointLabels(report, period, true)}
          series={[
            { label: t("insights.topics.count"), values: topic.series.map((ids) => ids.length), pointLabels: labels },
          ]}
          height={140}
          kind="bar"
          unit="count"
          format={(value) => formatValue({ unit: "count" }, value)}
          onSelect={(point) => select(String(point))}
        />
      </div>
      <Select
        size="sm"
        className={styles.scope}
        aria-label={t("reports.show")}
        items={scopes.map(({ id, label }) => ({ id, label }))}
        value={selected}
        onChange={select}
      />
    </EvidenceSheet>
  );
}
