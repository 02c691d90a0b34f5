import type { Schemas } from "@kaiwa/sdk";
import { Check, X } from "lucide-react";
import { type ReactNode, useState } from "react";
import { serverNow, useCan } from "@/data";
import { t } from "@/i18n";
import { Badge, Banner, formatDuration, Select, Sheet, StatusBadge } from "@/ui";
import { Answers, Scores } from "./Comments";
import { ConversationList, type Listed } from "./ConversationList";
import { DownloadConversations } from "./DownloadConversations";
import { formatPeriod, formatValue, pointLabels } from "./format";
import { IntervalTable } from "./IntervalTable";
import type { Metric, Summary } from "./model";
import { useAgentIntervals, useReportConversations } from "./queries";
import { RatingExclusion } from "./RatingExclusion";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

const ORDERS = ["newest", "highest", "lowest"] as const;
const EXCLUDED = "excluded_ratings";
/** The metrics that an exclusion changes, whose lists therefore show whether a rating is excluded. */
const OF_RATINGS = ["csat", "bot_csat", "ratings", "comments", "positive_comments", "negative_comments", EXCLUDED];

/** The list behind the number that the URL identifies, if any. */
export function ListSheet({ summary }: { summary: Summary }) {
  const { report, search, go } = useReportUrl();
  const metric = summary.metrics.find(({ key }) => key === search.get("list"));
  const close = () => go({ list: undefined, row: undefined, rows: undefined, point: undefined, previous: undefined });
  const List = report === "workload" ? Intervals : Conversations;
  return (
    metric && (
      <Sheet isOpen title={metric.label} className={styles.sheet} onOpenChange={close}>
        <List key={metric.key} summary={summary} metric={metric} />
      </Sheet>
    )
  );
}

interface ListProps {
  summary: Summary;
  metric: Metric;
}

/** Returns the number that the URL identifies, a description of its row and period, and the parameters of its list. */
function useNumber({ summary, metric }: ListProps) {
  const { query, search } = useReportUrl();
  const row = search.get("row") ?? undefined;
  const point = search.has("point") ? Number(search.get("point")) : undefined;
  const previous = search.has("previous");
  const period = (previous && summary.previous) || summary.current;
  const group = summary.rows.find(({ key }) => key === row);
  const values = row !== undefined ? group?.values : point !== undefined ? period.series[point]?.values : period.totals;
  const scope = [group?.label, point === undefined ? formatPeriod(period) : pointLabels(summary, period)[point]];
  return {
    params: { ...query, by: summary.by, metric: metric.key, row, point, previous },
    number: values?.[summary.metrics.indexOf(metric)],
    scope: scope.filter(Boolean).join(" · "),
  };
}

interface ReadingProps {
  metric: Metric;
  value?: number | null;
  scope: string;
  children: ReactNode;
}

function Reading({ metric, value, scope, children }: ReadingProps) {
  return (
    <div className={styles.reading}>
      <p>
        <strong>{value == null ? "–" : formatValue(metric, value)}</strong> {scope}
      </p>
      <p className={styles.muted}>{metric.definition}</p>
      {children}
    </div>
  );
}

function Intervals({ summary, metric }: ListProps) {
  const { params, number, scope } = useNumber({ summary, metric });
  const result = useAgentIntervals({ ...params, report: "workload" });
  const rows = metric.key === "online_time" ? "statuses" : metric.unit === "duration" ? "sums" : "averages";
  return (
    <>
      <Reading metric={metric} value={number?.value} scope={scope}>
        <p className={styles.muted}>{t(`reports.intervals.${rows}`)}</p>
      </Reading>
      <IntervalTable metric={metric} result={result} />
    </>
  );
}

/** Names a target that was breached, and by how much. */
function Breach({ target }: { target: Schemas["SlaTarget"] }) {
  const { metric, status, target_ms, due_ms, missed_by_ms } = target;
  const parts = [
    t("reports.breach", { metric: t(`conversation.sla.${metric}`) }),
    target_ms && t("reports.breach.target", { time: formatDuration(target_ms) }),
    status === "breached" && due_ms && t("conversation.sla.overdue", { time: formatDuration(serverNow() - due_ms) }),
    missed_by_ms && t("reports.breach.missedBy", { time: formatDuration(missed_by_ms) }),
  ];
  return <p className={styles.breach}>{parts.filter(Boolean).join(" · ")}</p>;
}

function Conversations({ summary, metric }: ListProps) {
  const { report, timeZone } = useReportUrl();
  const readsAll = useCan("conversations:read");
  // The conversations that need attention come first.
  const worstFirst = metric.higher_is_better && !metric.currency && metric.unit !== "number" ? "lowest" : "highest";
  const [order, setOrder] = useState<(typeof ORDERS)[number]>(metric.unit === "count" ? "newest" : worstFirst);
  const { params, number, scope } = useNumber({ summary, metric });
  const result = useReportConversations({ ...params, order, limit: 50 });

  const total = result.data?.pages[0]?.total;
  const hidden = readsAll || !number || total === undefined ? 0 : number.conversations - total;
  const isFeedback = report === "satisfaction" || metric.key.endsWith("csat");
  const isQuality = (report === "quality" && !isFeedback) || metric.key === "quality_score";
  const opensReviews = useCan("quality:review", "quality:manage") && isQuality;

  function renderValue({ value, status, rating, nps }: Listed) {
    if (isFeedback) return <Scores rating={rating} nps={nps} />;
    if (metric.unit === "count") return <StatusBadge status={status} />;
    if (metric.currency) return formatValue({ ...metric, unit: "money" }, value);
    if (metric.unit !== "percent" || metric.key === "quality_score") return formatValue(metric, value);
    return (
      <Badge
        icon={value ? Check : X}
        tone={Boolean(value) === (metric.higher_is_better ?? true) ? "success" : "danger"}
      >
        {t(value ? "common.yes" : "common.no")}
      </Badge>
    );
  }
  const slas = new Map(result.data?.pages.flatMap((page) => Object.entries(page.slas ?? {})));
  const renderText = ({ id, title, comments }: Listed) =>
    isFeedback && Object.keys(comments).length ? (
      <Answers comments={comments} />
    ) : (
      <>
        <p className="truncate">
          <bdi>{title ?? t("reports.untitled")}</bdi>
        </p>
        {slas.get(id)?.targets.map((target) => target.breached > 0 && <Breach key={target.metric} target={target} />)}
      </>
    );

  return (
    <>
      <Reading metric={metric} value={number?.value} scope={scope}>
        {hidden > 0 && <Banner tone="info">{t("reports.hidden", { count: hidden })}</Banner>}
      </Reading>
      <div className={styles.listHeader}>
        <span role="status">{total !== undefined && t("reports.conversations", { count: total })}</span>
        <div className={styles.actions}>
          {metric.unit !== "count" && (
            <Select
              size="sm"
              aria-label={t("reports.order")}
              items={ORDERS.map((id) => ({ id, label: t(`reports.order.${id}`) }))}
              value={order}
              onChange={setOrder}
            />
          )}
          <DownloadConversations query={{ ...params, order }} metric={isFeedback ? undefined : metric} />
        </div>
      </div>
      <ConversationList
        result={result}
        timeZone={timeZone}
        emptyTitle={t("reports.noConversations")}
        opensReviews={opensReviews}
        renderText={renderText}
        renderValue={renderValue}
        renderAction={(one) =>
          OF_RATINGS.includes(metric.key) && <RatingExclusion conversation={one} isExcluded={metric.key === EXCLUDED} />
        }
      />
    </>
  );
}
