export function median(values: number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}

/** Formats samples as "median (minimum–maximum)". */
export function summarize(values: number[], decimals: number): string {
  const format = (value: number) => value.toFixed(decimals);
  return `${format(median(values))} (${format(Math.min(...values))}–${format(Math.max(...values))})`;
}

/** Returns the smallest sample that is at least as large as `percent` percent of the samples. */
export function percentile(values: number[], percent: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil((values.length * percent) / 100) - 1] ?? Number.NaN;
}
