import { ChartColumn } from "lucide-react";
import { Loaded, SettingsPage } from "@/forms";
import { locale, t } from "@/i18n";
import { Banner, EmptyState, formatDate, Panel, Select, Table } from "@/ui";
import { oneOf, type Summary } from "./model";
import { useSummary } from "./queries";
import styles from "./Reports.module.css";
import { Toolbar } from "./Toolbar";
import { useReportUrl } from "./useReportUrl";

const MODES = ["average", "total"] as const;
const WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const HOURS = Array.from({ length: 24 }, (_, hour) => hour);
/** A darker cell would leave its number too little contrast. */
const SHADE_MAX_PERCENT = 50;

export function BusiestTimesPage() {
  const { query, search, go } = useReportUrl();
  const result = useSummary({ ...query, interval: "hour", compare: "none" });
  const mode = oneOf(MODES, search.get("show")) ?? "average";
  return (
    <SettingsPage wide>
      <Toolbar summary={result.data}>
        <Select
          size="sm"
          aria-label={t("reports.show")}
          items={MODES.map((id) => ({ id, label: t(`reports.busiest.${id}`) }))}
          value={mode}
          onChange={(show) => go({ show })}
        />
      </Toolbar>
      <Loaded query={result}>
        {(summary) => (
          <>
            {summary.incomplete && <Banner tone="warning">{t("reports.incomplete")}</Banner>}
            {summary.expired_before_ms != null && (
              <Banner tone="info">{t("reports.expired", { date: formatDate(summary.expired_before_ms) })}</Banner>
            )}
            <HeatMap summary={summary} isAverage={mode === "average"} />
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}

/** Returns the new conversations of each hour of the week, from Monday at midnight in the report's time zone. */
function byHourOfWeek({ metrics, current, time_zone: timeZone }: Summary, isAverage: boolean) {
  const column = metrics.findIndex(({ key }) => key === "created");
  const clock = new Intl.DateTimeFormat("en-US", { timeZone, weekday: "short", hour: "numeric", hourCycle: "h23" });
  const slots = Map.groupBy(current.series, ({ start_ms }) => {
    const parts = Object.fromEntries(clock.formatToParts(start_ms).map(({ type, value }) => [type, value]));
    return WEEKDAYS.indexOf(parts.weekday ?? "") * 24 + Number(parts.hour);
  });
  return Array.from({ length: 7 * 24 }, (_, slot) => {
    const points = slots.get(slot);
    if (!points) return undefined;
    const total = points.reduce((sum, { values }) => sum + (values[column]?.value ?? 0), 0);
    return isAverage ? total / points.length : total;
  });
}

function HeatMap({ summary, isAverage }: { summary: Summary; isAverage: boolean }) {
  const values = byHourOfWeek(summary, isAverage);
  const peak = Math.max(...values.map((value) => value ?? 0));
  if (!peak) return <EmptyState icon={ChartColumn} title={t("reports.empty")} description={t("reports.empty.hint")} />;
  // January 1, 2024 was a Monday.
  const nameOf = (slot: number, options: Intl.DateTimeFormatOptions) =>
    new Date(Date.UTC(2024, 0, 1, slot)).toLocaleString(locale, { ...options, timeZone: "UTC" });
  const title = t("reports.busiest.title");
  const time = nameOf(values.indexOf(peak), { weekday: "long", hour: "numeric" });
  return (
    <Panel title={title}>
      <p className={styles.reading}>{t("reports.busiest.peak", { time })}</p>
      <Table label={title} className={styles.heatMap}>
        <thead>
          <tr>
            <th scope="col">{t("reports.busiest.hour")}</th>
            {WEEKDAYS.map((id, day) => (
              <th key={id} scope="col">
                {nameOf(day * 24, { weekday: "short" })}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {HOURS.map((hour) => (
            <tr key={hour}>
              <th scope="row">{nameOf(hour, { hour: "numeric" })}</th>
              {WEEKDAYS.map((id, day) => {
                const value = values[day * 24 + hour];
                const shade = Math.round(((value ?? 0) / peak) * SHADE_MAX_PERCENT);
                const background = `color-mix(in srgb, var(--accent-solid) ${shade}%, var(--bg))`;
                return (
                  <td key={id} style={value ? { background } : { color: "var(--text-muted)" }}>
                    {value?.toLocaleString(locale, { maximumFractionDigits: 1 }) ?? "–"}
                  </td>
                );
              })}
            </tr>
          ))}
        </tbody>
      </Table>
    </Panel>
  );
}
