/** Business hours as wall-clock values. Dates are `YYYY-MM-DD`, or `MM-DD` for every year, and never pass through a zone. */
import type { Schemas } from "@kaiwa/sdk";
import { locale, t } from "@/i18n";
import type { Calendar } from "../policy/model";

export type Hours = Schemas["HoursBody"];
export type Holiday = Schemas["ExceptionBody"];

export const WEEKDAYS = [1, 2, 3, 4, 5, 6, 7];
export const DAY_MINUTES = 1440;
export const HOLIDAYS_MAX = 512;
export const OFFICE_HOURS: Hours = { from_minute: 9 * 60, to_minute: 17 * 60 };

const format = (options: Intl.DateTimeFormatOptions) =>
  new Intl.DateTimeFormat(locale, { ...options, timeZone: "UTC" }).format;
const formatClock = format({ timeStyle: "short" });
const formatFull = format({ weekday: "short", year: "numeric", month: "short", day: "numeric" });
const formatYearly = format({ month: "short", day: "numeric" });
export const formatMonth = format({ year: "numeric", month: "long" });

// 2024 is a leap year that began on a Monday.
export const weekdayName = (day: number, weekday: "long" | "short" = "long") =>
  format({ weekday })(Date.UTC(2024, 0, day));
export const isYearly = (date: string) => date.length === "MM-DD".length;
export const weekdayOf = (date: string) => new Date(date).getUTCDay() || 7;

export function formatDate(date: string): string {
  return isYearly(date)
    ? t("policy.holiday.yearlyDate", { date: formatYearly(new Date(`2024-${date}`)) })
    : formatFull(new Date(date));
}

export function today(): string {
  const now = new Date();
  return new Date(Date.UTC(now.getFullYear(), now.getMonth(), now.getDate())).toISOString().slice(0, 10);
}

export function formatHours(ranges: readonly Hours[] = []): string {
  const texts = ranges.map(({ from_minute: from, to_minute: to }) =>
    to - from === DAY_MINUTES
      ? t("policy.hours.allDay")
      : `${formatClock(from * 60_000)} – ${formatClock(to * 60_000)}`,
  );
  return texts.join(", ") || t("policy.hours.closed");
}

export function weeklyHours({ weekly = [] }: Calendar, day: number): Hours[] {
  return weekly.flatMap(({ weekday, ...hours }) => (weekday === day ? hours : []));
}

/** Returns the hours of the first working day, as a suggestion for another day. */
export function typicalHours(calendar: Calendar): Hours[] {
  return WEEKDAYS.map((day) => weeklyHours(calendar, day)).find(({ length }) => length) ?? [OFFICE_HOURS];
}

/** Returns the exception that applies on a date. A dated one takes precedence over a yearly one. */
export function holidayOn({ exceptions = [] }: Calendar, day: string): Holiday | undefined {
  return exceptions.find(({ date }) => date === day) ?? exceptions.find(({ date }) => date === day.slice(5));
}

/** Adds exceptions, replacing those with the same dates. */
export function withHolidays(existing: Holiday[], added: Holiday[]): Holiday[] {
  const byDate = new Map([...existing, ...added].map((holiday) => [holiday.date, holiday]));
  return [...byDate.values()].sort((a, b) => a.date.localeCompare(b.date));
}

/** Summarizes a week with one line for each run of equal days, such as "Mon–Fri 9:00 AM – 5:00 PM". */
export function summarizeWeek(calendar: Calendar): string[] {
  const textOf = (day: number) => formatHours(weeklyHours(calendar, day));
  return WEEKDAYS.filter((day) => weeklyHours(calendar, day).length && textOf(day) !== textOf(day - 1)).map((first) => {
    const last = WEEKDAYS.find((day) => day >= first && textOf(day + 1) !== textOf(first)) ?? first;
    return `${[...new Set([first, last])].map((day) => weekdayName(day, "short")).join("–")} ${textOf(first)}`;
  });
}

export function describeCalendar(calendar: Calendar): [string, string][] {
  return [
    [t("common.name"), calendar.name],
    [t("policy.field.time_zone"), calendar.time_zone],
    [t("policy.hours.week"), summarizeWeek(calendar).join("\n")],
    ...(calendar.exceptions ?? []).map(({ date, name, hours }): [string, string] => [
      formatDate(date),
      formatHours(hours) + (name ? ` (${name})` : ""),
    ]),
  ];
}

export function hoursError(ranges: readonly Hours[]): string | undefined {
  if (ranges.some((range) => range.from_minute >= range.to_minute)) return t("policy.error.reversed");
  const sorted = ranges.toSorted((a, b) => a.from_minute - b.from_minute);
  const overlaps = sorted.some((range, index) => range.from_minute < (sorted[index - 1]?.to_minute ?? 0));
  return overlaps ? t("policy.error.overlap") : undefined;
}

export function calendarErrors(calendar: Calendar, pointer: string) {
  return { [`${pointer}/weekly`]: WEEKDAYS.map((day) => hoursError(weeklyHours(calendar, day))).find(Boolean) };
}
