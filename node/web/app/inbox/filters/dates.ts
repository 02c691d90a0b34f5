import type { Overrides } from "./filter";

/** The times of a conversation that a list can be limited by. */
export const DATE_FIELDS = ["started", "closed"] as const;
export type DateField = (typeof DATE_FIELDS)[number];

/** Dates are local days as `YYYY-MM-DD`, and both ends are included. An open end is empty. */
export interface DateRange {
  from: string;
  to: string;
  /** The length of a period that ends now. Unlike days, it moves with time, so a view can keep it. */
  hours?: string;
}

/** Returns local midnight of a `YYYY-MM-DD` day plus `offset` days, or `undefined` if the day is invalid. */
export function startOfDay(day: string, offset = 0): number | undefined {
  const date = new Date(`${day}T00:00`);
  const time = date.setDate(date.getDate() + offset);
  return time >= 0 ? time : undefined;
}

/** Returns the local day of a time, or an empty string if the time is invalid. */
export function dayOf(time: number): string {
  const date = new Date(time);
  const day = new Date(Date.UTC(date.getFullYear(), date.getMonth(), date.getDate()));
  return Number.isNaN(day.getTime()) ? "" : day.toISOString().slice(0, 10);
}

export const readRange = (filter: Overrides, field: DateField): DateRange => ({
  from: dayOf(Number(filter[`${field}_from_ms`] || Number.NaN)),
  to: dayOf(Number(filter[`${field}_until_ms`] || Number.NaN) - 1),
  hours: filter[`${field}_within_hours`] || undefined,
});

export const writeRange = (field: DateField, { from, to, hours = "" }: DateRange): Overrides => ({
  [`${field}_from_ms`]: String(startOfDay(from) ?? ""),
  [`${field}_until_ms`]: String(startOfDay(to, 1) ?? ""),
  [`${field}_within_hours`]: hours,
});
