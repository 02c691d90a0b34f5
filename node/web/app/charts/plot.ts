/** Translates a chart's props into uPlot's data and options. */
import uPlot from "uplot";
import { formatNumber } from "@/ui";
import type { ChartProps, Series } from "./types";

const TONES = ["accent", "warning", "success", "info", "danger", "note"] as const;
const COUNT_STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();
const DURATION_STEPS = [
  ...[1, 2, 5, 10, 15, 30].map((seconds) => seconds * 1000),
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * 60_000),
  ...[1, 2, 3, 6, 12].map((hours) => hours * 3_600_000),
  ...COUNT_STEPS.map((days) => days * 86_400_000),
];
/** Steps that land on whole hours and weeks when the points are minutes or days. */
const LABEL_STEPS = [1, 2, 3, 4, 6, 7, 12, 15, 30, 60, 120, 180, 240, 360, 720, ...COUNT_STEPS.slice(9)];

/** Returns the name of the CSS variable that holds a series's color. */
export function colorToken({ tone, isComparison }: Series, position: number): string {
  return isComparison ? "--icon" : `--${tone ?? TONES[position % TONES.length]}-solid`;
}

/** Returns the series in drawing order. Stacked bars hold running totals, and are drawn tallest first. */
export function layers({ series, labels, kind }: ChartProps) {
  const totals = labels.map(() => 0);
  return series
    .map((source, position) => {
      const isBar = kind === "bar" && !source.isComparison;
      const values = labels.map((_, index) => {
        const value = source.values[index] ?? null;
        if (!isBar || value === null) return value;
        totals[index] = (totals[index] ?? 0) + value;
        return totals[index];
      });
      return { source, position, isBar, values };
    })
    .sort((a, b) => Number(b.isBar) - Number(a.isBar) || b.position - a.position);
}

export function plotData(props: ChartProps): uPlot.AlignedData {
  const edges = props.bands?.flatMap(({ high, low }) => [[...high], [...low]]) ?? [];
  return [props.labels.map((_, index) => index), ...layers(props).map(({ values }) => values), ...edges];
}

/** Builds the options. `current` returns the latest props, and colors are resolved against `host` on each draw. */
export function plotOptions(host: HTMLElement, current: () => ChartProps): uPlot.Options {
  const { series, bands = [], ticks, kind, unit, height = 240 } = current();
  const style = getComputedStyle(host);
  const color = (token: string) => () => style.getPropertyValue(token);
  const font = `12px ${style.fontFamily}`;
  const axis = { font, stroke: color("--text-muted"), ticks: { show: false }, gap: 8 };
  const ruler = document.createElement("canvas").getContext("2d");
  if (ruler) ruler.font = font;
  const widest = (texts: readonly string[]) =>
    Math.ceil(Math.max(0, ...texts.map((text) => ruler?.measureText(text).width ?? 0)));
  const axisLabels = () => [...(current().ticks ?? current().labels).values()];
  const labelWidth = () => widest([axisLabels().reduce((a, b) => (b.length > a.length ? b : a), "")]);
  // The label with the most characters is not always the widest.
  const overhang = () => Math.ceil(labelWidth() / 2) + 8;
  const isSingleLine = !bands.length && series.filter(({ isComparison }) => !isComparison).length === 1;

  const drawn = layers(current()).map(({ source, position, isBar }, layer): uPlot.Series => {
    const stroke = color(colorToken(source, position));
    if (isBar)
      return {
        stroke,
        fill: stroke,
        width: 0,
        points: { show: false },
        paths: uPlot.paths.bars?.({ size: [0.7, 48] }),
      };
    // A value between two gaps has no line, so it needs a dot.
    const isolated = (plot: uPlot) =>
      Array.from<number | null | undefined>(plot.data[layer + 1] ?? []).flatMap((value, index, values) =>
        value != null && values[index - 1] == null && values[index + 1] == null ? [index] : [],
      );
    const line = { stroke, points: { show: false, filter: isolated, size: 6, fill: stroke } };
    // A gray line is hard to see on a bar, so it gets hollow dots if there is room for them.
    const points = kind === "bar" ? { size: 7, width: 1.5, fill: color("--bg") } : line.points;
    if (source.isComparison) return { stroke, points, width: 1.5, dash: [4 * devicePixelRatio, 4 * devicePixelRatio] };
    return {
      ...line,
      width: 2,
      ...(isSingleLine && { fill: () => `color-mix(in srgb, ${stroke()} 9%, transparent)` }),
    };
  });

  return {
    width: host.clientWidth,
    height,
    padding: [12, () => overhang(), 0, 0],
    legend: { show: false },
    // The component draws the cursor, so that the keyboard and touch can move it too.
    cursor: { show: false },
    series: [{}, ...drawn, ...Array.from({ length: 2 * bands.length }, () => ({ width: 0, points: { show: false } }))],
    bands: bands.map((_, band) => ({
      series: [drawn.length + 2 * band + 1, drawn.length + 2 * band + 2],
      fill: () => `color-mix(in srgb, ${color("--accent-solid")()} 15%, transparent)`,
    })),
    scales: {
      x: { time: false, range: () => [-0.5, Math.max(1, current().labels.length) - 0.5] },
      y: {
        range: (_, min, max) => {
          const smallestTop = unit === "duration" ? 2000 : unit === "count" ? 2 : max > 0 ? 0 : 1;
          const [low, high] = current().range ?? [Math.min(0, min * 1.1), Math.max(smallestTop, max * 1.1)];
          return [low, high];
        },
      },
    },
    axes: [
      {
        ...axis,
        size: 28,
        grid: { show: false },
        incrs: LABEL_STEPS,
        space: () => labelWidth() + 24,
        ...(ticks && { splits: () => [...(current().ticks?.keys() ?? [])] }),
        values: (_, points) => points.map((point) => current().ticks?.get(point) ?? current().labels[point] ?? ""),
      },
      {
        ...axis,
        size: (_, values) => Math.max(widest(values ?? []) + 12, overhang()),
        space: 40,
        grid: { stroke: color("--border"), width: 1 },
        ...(unit && { incrs: unit === "count" ? COUNT_STEPS : DURATION_STEPS }),
        values: (_, ticks) => ticks.map((tick) => (current().format ?? formatNumber)(tick)),
      },
    ],
  };
}
