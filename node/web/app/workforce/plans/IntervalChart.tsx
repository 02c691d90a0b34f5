import { Chart, type ChartProps } from "@/charts";
import { addDays, formatTimeIn, formatWeekday, MINUTE, startOfDay } from "../calendar";
import { useDay } from "./DayPicker";

/** Consecutive intervals of equal length. */
export interface Grid {
  start_ms: number;
  interval_minutes: number;
}

/** Returns the indexes of a day's intervals, of which a change of the clocks makes more or fewer. */
export function intervalsOn(day: string, zone: string, grid: Grid): number[] {
  const indexOf = (date: string) =>
    Math.ceil((startOfDay(date, zone) - grid.start_ms) / (grid.interval_minutes * MINUTE));
  const first = indexOf(day);
  return Array.from({ length: indexOf(addDays(day, 1)) - first }, (_, offset) => first + offset);
}

interface IntervalChartProps extends Omit<ChartProps, "labels" | "ticks"> {
  /** The intervals that the values belong to. */
  grid: Grid;
  zone: string;
  days: string[];
}

/** A chart of values per interval, for all of `days` or for the one chosen in the `DayPicker`. */
export function IntervalChart({ grid, zone, days, series, bands, ...props }: IntervalChartProps) {
  const chosen = useDay(days);
  const ticks = new Map<number, string>();
  const points: { index: number; label: string }[] = [];
  for (const day of chosen ? [chosen] : days) {
    const indexes = intervalsOn(day, zone, grid);
    const weekday = formatWeekday(day);
    ticks.set(points.length + Math.floor(indexes.length / 2), weekday);
    for (const index of indexes) {
      const time = formatTimeIn(grid.start_ms + index * grid.interval_minutes * MINUTE, zone);
      points.push({ index, label: chosen ? time : `${weekday} ${time}` });
    }
  }
  const shown = (values: readonly (number | null)[]) => points.map(({ index }) => values[index] ?? null);
  return (
    <Chart
      {...props}
      labels={points.map(({ label }) => label)}
      ticks={chosen ? undefined : ticks}
      series={series.map((one) => ({ ...one, values: shown(one.values) }))}
      bands={bands?.map(({ label, low, high }) => ({ label, low: shown(low), high: shown(high) }))}
    />
  );
}
