import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { type Series, Stat, Stats } from "@/charts";
import { useCan } from "@/data";
import { Loaded } from "@/forms";
import { t } from "@/i18n";
import { Banner, Card, formatDuration, Panel } from "@/ui";
import { addDays, dateAt, daysFrom, formatDayName, formatTimeIn, formatWeekday } from "../calendar";
import { DayPicker, useDay } from "../plans/DayPicker";
import {
  findSeries,
  formatChange,
  formatCount,
  formatDecimal,
  formatHours,
  formatSeconds,
  seriesId,
  seriesName,
  sum,
} from "../plans/format";
import { IntervalChart, intervalsOn } from "../plans/IntervalChart";
import { MetricsTable } from "../plans/MetricsTable";
import styles from "../plans/Plans.module.css";
import { AdjustmentDialog } from "./AdjustmentDialog";
import { type Adjustment, useAdjustments, useIntervals, useReforecasts } from "./queries";
import { predictionBands, type SeriesProps } from "./useSeries";

type Forecast = Schemas["SeriesForecast"];

export function ForecastWeek({ view, series, picker, week }: SeriesProps & { week: string }) {
  const { id, time_zone } = view.summary;
  const days = daysFrom(week);
  const intervals = useIntervals(id, week, addDays(week, 6), series);
  const today = findSeries(useReforecasts(id).data, series)?.reforecast;
  const reforecast = today && days.includes(today.date) && today.expected_so_far > 0 ? today : undefined;
  return (
    <>
      <div className={styles.toolbar}>
        <DayPicker days={days} />
        {picker}
      </div>
      <Loaded query={intervals}>
        {(data) => data && <Intervals data={data} reforecast={reforecast} days={days} zone={time_zone} />}
      </Loaded>
      <DailyTotals all={view.series} days={days} />
    </>
  );
}

interface IntervalsProps {
  data: Schemas["SeriesIntervals"];
  reforecast: Schemas["IntradayForecast"] | undefined;
  days: string[];
  zone: string;
}

function Intervals({ data: { intervals, interval_minutes, actual }, reforecast, days, zone }: IntervalsProps) {
  const day = useDay(days);
  const [showsHandleTime, setShowsHandleTime] = useState(false);
  const grid = { start_ms: intervals[0]?.start_ms ?? 0, interval_minutes };
  const shown = day ? intervalsOn(day, zone, grid).flatMap((index) => intervals[index] ?? []) : intervals;
  const volume = sum(shown.map(({ contacts }) => contacts.expected));
  const seconds = sum(shown.map(({ contacts, handle_seconds }) => contacts.expected * (handle_seconds ?? 0)));
  const peak = volume ? shown.reduce((a, b) => (b.contacts.expected > a.contacts.expected ? b : a)) : undefined;

  const series: Series[] = [
    { label: t("workforce.page.forecast"), values: intervals.map(({ contacts }) => contacts.expected) },
  ];
  if (actual.length) series.push({ label: t("planning.actual"), values: actual, tone: "warning" });
  if (reforecast) {
    const updated = new Map(reforecast.intervals.map(({ start_ms, contacts }) => [start_ms, contacts.expected]));
    series.push({
      label: t("planning.reforecast"),
      values: intervals.map(({ start_ms }) => updated.get(start_ms) ?? null),
      tone: "success",
    });
  }
  const handleTimes = intervals.map(({ contacts, handle_seconds }) =>
    contacts.expected && handle_seconds ? handle_seconds * 1000 : null,
  );
  const label = showsHandleTime ? t("planning.handleTime") : t("planning.volumePer", { minutes: interval_minutes });
  const chart = { label, grid, zone, days, height: 260 };
  return (
    <>
      <Stats>
        <Stat
          label={t("planning.volume")}
          value={formatCount(volume)}
          isSelected={!showsHandleTime}
          onSelect={() => setShowsHandleTime(false)}
        />
        <Stat
          label={t("planning.handleTime")}
          value={formatSeconds(seconds ? seconds / volume : null)}
          isSelected={showsHandleTime}
          onSelect={() => setShowsHandleTime(true)}
        />
        <Stat
          label={t("planning.workload")}
          definition={t("planning.workload.hint")}
          value={seconds ? formatHours(Math.round(seconds / 360) / 10) : null}
        />
        <Stat
          label={t("planning.busiest")}
          value={peak && `${formatWeekday(dateAt(peak.start_ms, zone))} ${formatTimeIn(peak.start_ms, zone)}`}
        />
      </Stats>
      <Card title={label}>
        {showsHandleTime ? (
          <IntervalChart
            {...chart}
            unit="duration"
            format={formatDuration}
            series={[{ label, values: handleTimes }]}
            bands={predictionBands(
              intervals.map(({ handle_bounds }) => handle_bounds),
              1000,
            )}
          />
        ) : (
          <IntervalChart
            {...chart}
            format={formatDecimal}
            series={series}
            bands={predictionBands(intervals.map(({ contacts }) => contacts))}
          />
        )}
        {reforecast && (
          <Banner tone="neutral">
            {t("planning.reforecast.summary", {
              actual: formatCount(reforecast.actual_so_far),
              expected: formatCount(reforecast.expected_so_far),
              change: formatChange(reforecast.factor - 1),
            })}
          </Banner>
        )}
      </Card>
    </>
  );
}

function DailyTotals({ all, days }: { all: Forecast[]; days: string[] }) {
  const canManage = useCan("workforce:manage");
  const saved = useAdjustments().data?.adjustments;
  const [editing, setEditing] = useState<Adjustment>();
  const total = (series: Forecast[], dates: string[]) =>
    formatCount(
      sum(
        series.flatMap((one) => one.days.map(({ date, contacts }) => (dates.includes(date) ? contacts.expected : 0))),
      ),
    );

  function override({ queue, channel }: Forecast, { date, contacts }: Schemas["ForecastDay"]) {
    const existing = saved?.find(
      (one) =>
        one.kind === "override" &&
        one.from === date &&
        one.to === date &&
        one.queue === queue &&
        one.channel === channel,
    );
    setEditing(
      existing ?? { kind: "override", from: date, to: date, queue, channel, contacts: Math.round(contacts.expected) },
    );
  }

  function cell(series: Forecast, date: string) {
    const day = series.days.find((day) => day.date === date);
    if (!day) return "–";
    return (
      <>
        <button type="button" className={styles.cellButton} disabled={!canManage} onClick={() => override(series, day)}>
          {formatCount(day.contacts.expected)}
        </button>
        <small className={styles.detail}>{day.overridden ? t("planning.kind.override") : day.events.join(", ")}</small>
      </>
    );
  }

  return (
    <Panel title={t("planning.dailyVolume")} meta={canManage && t("planning.dailyVolume.hint")}>
      <MetricsTable
        label={t("planning.dailyVolume")}
        rows={all}
        rowKey={seriesId}
        columns={[
          [t("planning.series"), seriesName],
          ...days.map((date) => [formatDayName(date), (series: Forecast) => cell(series, date)] as const),
          [t("planning.week"), (series) => total([series], days)],
        ]}
        footer={
          <tr className={styles.total}>
            <th scope="row">{t("planning.total")}</th>
            {days.map((date) => (
              <td key={date} data-numeric>
                {total(all, [date])}
              </td>
            ))}
            <td data-numeric>{total(all, days)}</td>
          </tr>
        }
      />
      {editing && <AdjustmentDialog initial={editing} onClose={() => setEditing(undefined)} />}
    </Panel>
  );
}
