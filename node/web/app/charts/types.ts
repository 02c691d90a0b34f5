export interface Series {
  label: string;
  /** One value for each of the chart's labels. `null` leaves a gap. */
  values: readonly (number | null)[];
  /** Defaults to a color by position. */
  tone?: "accent" | "warning" | "success" | "info" | "danger" | "note";
  /** Draws the series as a dashed gray line, for an earlier period or a baseline. */
  isComparison?: boolean;
  /** Replaces `label` in the tooltip of each point, for example with the dates of the earlier period. */
  pointLabels?: readonly string[];
}

/** A shaded range in the accent color, such as a prediction interval. */
export interface Band {
  label: string;
  low: readonly (number | null)[];
  high: readonly (number | null)[];
}

export interface ChartProps {
  /** The accessible name. */
  label: string;
  /** The names of the points on the x axis, which are evenly spaced. */
  labels: readonly string[];
  /** Replaces the labels on the x axis with a few others, by the index of their point. */
  ticks?: ReadonlyMap<number, string>;
  series: readonly Series[];
  /** Nested ranges, from the narrowest to the widest. */
  bands?: readonly Band[];
  /** Defaults to `line`. The bars of several series are stacked. */
  kind?: "line" | "bar";
  /** Formats a value for the axis, the tooltip and the table. Defaults to `formatNumber`. */
  format?: (value: number) => string;
  /** Puts the y axis's ticks on whole numbers, or on round durations of values in milliseconds. */
  unit?: "count" | "duration";
  /** The fixed ends of the y axis. By default it includes zero and fits the data. */
  range?: readonly [number, number];
  /** The height in pixels, without the legend. Defaults to 240. */
  height?: number;
  /** The index of a point to mark with a vertical line. */
  marker?: number;
  /** A dashed horizontal line that the values should reach. The legend names it. It needs a `range`. */
  goal?: { value: number; label: string };
  /** A dashed vertical line before the point at `index`, such as a change of definition. The legend names it. */
  divider?: { index: number; label: string };
  /** Called when a point is chosen by pointer or keyboard. */
  onSelect?: (index: number, seriesIndex: number) => void;
}
