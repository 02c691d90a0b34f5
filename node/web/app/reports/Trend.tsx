import { ChartLine } from "lucide-react";
import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import { Chart, goalLabel, isBelowGoal, type Series, Stat, Stats } from "@/charts";
import { t } from "@/i18n";
import { Button, Menu, MenuItem, MenuTrigger, Panel, Select } from "@/ui";
import { changeOf, definitionChange, formatPeriod, formatValue, pointLabels } from "./format";
import { hasList, INTERVALS, SERVICE_LEVEL, type Summary, shownMetrics } from "./model";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

const HOURLY_MAX_MS = 31 * 86_400_000;
/** The metrics that share a chart, which shows whether the team keeps up. */
const PAIR: Partial<Record<string, string>> = { created: "resolved", resolved: "created" };

/** The tiles of the main metrics, and the chart of any metric. `extraTile` follows the other tiles. */
export function Trend({ summary, extraTile }: { summary: Summary; extraTile?: ReactNode }) {
  const { report, search, href, go } = useReportUrl();
  const { metrics, current, previous, service_level_goal: goal } = summary;
  const charted = metrics.find(({ key }) => key === search.get("chart")) ?? metrics[0];
  if (!charted) return null;
  const column = metrics.indexOf(charted);
  const { all, headlines } = shownMetrics(summary);
  const partner = metrics.find(({ key }) => key === PAIR[charted.key]);
  const title = partner ? t("reports.createdAndResolved") : charted.label;
  const valuesOf = (period: Summary["current"], index = column) =>
    current.series.map((_, point) => period.series[point]?.values[index]?.value ?? null);
  const series: Series[] = partner
    ? [charted, partner].map(
        (metric): Series => ({
          label: metric.label,
          values: valuesOf(current, metrics.indexOf(metric)),
          tone: metric.key === "resolved" ? "success" : "accent",
        }),
      )
    : [{ label: formatPeriod(current), values: valuesOf(current), pointLabels: pointLabels(summary, current) }];
  const prefix = partner ? `${charted.label} · ` : "";
  // A period without data would only draw a row of dots over the axis.
  if (previous && (valuesOf(previous).some(Boolean) || previous.totals[column]?.conversations))
    series.push({
      label: prefix + formatPeriod(previous),
      values: valuesOf(previous),
      pointLabels: pointLabels(summary, previous).map((label) => prefix + label),
      isComparison: true,
    });
  const intervals = INTERVALS.filter(
    (id) => id !== "hour" || Date.parse(current.to) - Date.parse(current.from) < HOURLY_MAX_MS,
  );
  const openPoint = (point: number, index: number) =>
    go({
      list: partner && index === 1 ? partner.key : charted.key,
      point,
      previous: series[index]?.isComparison ? "true" : undefined,
    });
  // Conversion is usually a few percent, and a return can exceed 100%.
  const isRate = charted.unit === "percent" && report !== "business";
  const isServiceLevel = charted.key === SERVICE_LEVEL;
  const changed = definitionChange(summary);
  return (
    <>
      <Stats className={(headlines.length + (extraTile ? 1 : 0)) % 4 ? styles.threeColumns : undefined}>
        {headlines.map((metric) => {
          const index = metrics.indexOf(metric);
          const [now, before] = [current.totals[index], previous?.totals[index]];
          const earlier = before?.value != null && t("reports.versus", { value: formatValue(metric, before.value) });
          return (
            <Stat
              key={metric.key}
              label={metric.label}
              definition={metric.definition}
              value={now?.value == null ? null : formatValue(metric, now.value)}
              tone={metric.key === SERVICE_LEVEL && isBelowGoal(now?.value, goal) ? "danger" : undefined}
              href={hasList(report, metric, now) ? href({ list: metric.key }) : undefined}
              change={changeOf(metric, now?.value, before?.value)}
              detail={
                earlier && hasList(report, metric, before) ? (
                  <Link className={styles.number} href={href({ list: metric.key, previous: "true" })}>
                    {earlier}
                  </Link>
                ) : (
                  earlier
                )
              }
              isSelected={metric === charted}
              onSelect={() => go({ chart: metric.key })}
            />
          );
        })}
        {extraTile}
      </Stats>
      <Panel
        title={title}
        action={
          <>
            {headlines.length < all.length && (
              <MenuTrigger>
                <Button size="sm" icon={ChartLine}>
                  {t("reports.metric")}
                </Button>
                <Menu placement="bottom end" selectionMode="single" selectedKeys={[charted.key]}>
                  {all.map(({ key, label }) => (
                    <MenuItem key={key} id={key} onAction={() => go({ chart: key })}>
                      {label}
                    </MenuItem>
                  ))}
                </Menu>
              </MenuTrigger>
            )}
            <Select
              size="sm"
              aria-label={t("reports.interval")}
              items={intervals.map((id) => ({ id, label: t(`reports.interval.${id}`) }))}
              value={summary.interval}
              onChange={(interval) => go({ interval })}
            />
          </>
        }
      >
        <div className={styles.chart}>
          <Chart
            label={title}
            labels={pointLabels(summary, current, true)}
            series={series}
            height={200}
            kind={charted.unit === "count" && !partner ? "bar" : "line"}
            unit={charted.unit === "count" || charted.unit === "duration" ? charted.unit : undefined}
            range={charted.unit === "score" ? [-100, 100] : isRate ? [0, 1] : undefined}
            format={(value) => formatValue(charted, value)}
            goal={isServiceLevel && goal ? { value: goal.percent / 100, label: goalLabel(goal) } : undefined}
            divider={changed?.divider}
            onSelect={openPoint}
          />
          {isServiceLevel && !goal && !search.has("queue") && (
            <p className={styles.details}>{t("reports.goalsDiffer")}</p>
          )}
          {changed && <p className={styles.details}>{changed.note}</p>}
        </div>
      </Panel>
    </>
  );
}
