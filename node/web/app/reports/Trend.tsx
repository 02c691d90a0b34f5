import { ChartLine } from "lucide-react";
import { Link } from "react-aria-components";
import { Chart, goalLabel, isBelowGoal, type Series, Stat, Stats } from "@/charts";
import { t } from "@/i18n";
import { Button, Menu, MenuItem, MenuTrigger, Panel, Select } from "@/ui";
import { changeOf, definitionChange, formatPeriod, formatValue, pointLabels } from "./format";
import { hasList, INTERVALS, SERVICE_LEVEL, type Summary } from "./model";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

const HOURLY_MAX_MS = 31 * 86_400_000;

/** The tiles of the main metrics, and the chart of any metric. */
export function Trend({ summary }: { summary: Summary }) {
  const { report, search, href, go } = useReportUrl();
  const { metrics, current, previous, service_level_goal: goal } = summary;
  const charted = metrics.find(({ key }) => key === search.get("chart")) ?? metrics[0];
  if (!charted) return null;
  const column = metrics.indexOf(charted);
  const headlines = metrics.filter(({ headline }) => headline);
  const valuesOf = (period: Summary["current"]) =>
    current.series.map((_, point) => period.series[point]?.values[column]?.value ?? null);
  const series: Series[] = [
    { label: formatPeriod(current), values: valuesOf(current), pointLabels: pointLabels(summary, current) },
  ];
  // A period without data would only draw a row of dots over the axis.
  if (previous && (valuesOf(previous).some(Boolean) || previous.totals[column]?.conversations))
    series.push({
      label: formatPeriod(previous),
      values: valuesOf(previous),
      pointLabels: pointLabels(summary, previous),
      isComparison: true,
    });
  const intervals = INTERVALS.filter(
    (id) => id !== "hour" || Date.parse(current.to) - Date.parse(current.from) < HOURLY_MAX_MS,
  );
  const openPoint = (point: number, index: number) =>
    go({ list: charted.key, point, previous: index ? "true" : undefined });
  // Conversion is usually a few percent, and a return can exceed 100%.
  const isRate = charted.unit === "percent" && report !== "business";
  const isServiceLevel = charted.key === SERVICE_LEVEL;
  const changed = definitionChange(summary);
  return (
    <>
      <Stats className={headlines.length % 4 ? styles.threeColumns : undefined}>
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
      </Stats>
      <Panel
        title={charted.label}
        action={
          <>
            {headlines.length < metrics.length && (
              <MenuTrigger>
                <Button size="sm" icon={ChartLine}>
                  {t("reports.metric")}
                </Button>
                <Menu placement="bottom end" selectionMode="single" selectedKeys={[charted.key]}>
                  {metrics.map(({ key, label }) => (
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
            label={charted.label}
            labels={pointLabels(summary, current, true)}
            series={series}
            height={200}
            kind={charted.unit === "count" ? "bar" : "line"}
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
