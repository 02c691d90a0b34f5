/** Dates as `YYYY-MM-DD` and times as Unix milliseconds, in a named time zone that may differ from the browser's. */
import { fromAbsolute, parseDate, parseDateTime, startOfWeek, toCalendarDate } from "@internationalized/date";
import { locale } from "@/i18n";

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;

export const addDays = (date: string, days: number) => parseDate(date).add({ days }).toString();
export const dateAt = (at: number, zone: string) => toCalendarDate(fromAbsolute(at, zone)).toString();
export const startOfDay = (date: string, zone: string) => parseDate(date).toDate(zone).getTime();
export const mondayOf = (date: string) => startOfWeek(parseDate(date), "en", "mon").toString();
export const daysFrom = (first: string, count = 7) => Array.from({ length: count }, (_, day) => addDays(first, day));

export function isDate(text: string | null | undefined): text is string {
  return /^[12]\d{3}-\d\d-\d\d$/.test(text ?? "") && new Date(text ?? "").toJSON()?.slice(0, 10) === text;
}

/** Returns the time at which a zone's clocks show `HH:MM` on a date. */
export const timeOn = (date: string, clock: string, zone: string) =>
  parseDateTime(`${date}T${clock}`).toDate(zone).getTime();

/** Returns the `HH:MM` of a time input for minutes after midnight. */
export const toClock = (minutes: number) => new Date(minutes * MINUTE).toISOString().slice(11, 16);
export const fromClock = (clock: string) => Number(clock.slice(0, 2)) * 60 + Number(clock.slice(3, 5));

export function clockAt(at: number, zone: string): string {
  const { hour, minute } = fromAbsolute(at, zone);
  return toClock(hour * 60 + minute);
}

function formatsByZone(options: Intl.DateTimeFormatOptions) {
  // Creating a format is slow, and a timeline formats thousands of times.
  const formats = new Map<string, Intl.DateTimeFormat>();
  return (timeZone = "UTC") => {
    const format = formats.get(timeZone) ?? new Intl.DateTimeFormat(locale, { ...options, timeZone });
    formats.set(timeZone, format);
    return format;
  };
}

const hour = formatsByZone({ hour: "numeric" });
const time = formatsByZone({ timeStyle: "short" });
const weekday = formatsByZone({ weekday: "short" });
const monthDay = formatsByZone({ month: "short", day: "numeric" });
const day = formatsByZone({ weekday: "short", month: "short", day: "numeric" });
const fullDate = formatsByZone({ dateStyle: "medium" });

/** Formats as "9 AM". */
export const formatHourIn = (at: number, zone: string) => hour(zone).format(at);
/** Formats as "9:05 AM". */
export const formatTimeIn = (at: number, zone: string) => time(zone).format(at);
/** Formats as "9:00 AM – 5:30 PM", without dates even if it crosses midnight. */
export const formatTimeRange = (from: number, to: number, zone: string) =>
  `${formatTimeIn(from, zone)} – ${formatTimeIn(to, zone)}`;
/** Formats as "Wed". */
export const formatWeekday = (date: string) => weekday().format(new Date(date));
/** Formats as "Mar 4". */
export const formatMonthDay = (date: string) => monthDay().format(new Date(date));
/** Formats as "Wed, Mar 4". */
export const formatDayName = (date: string) => day().format(new Date(date));
/** Formats as "Mar 2 – 8, 2026". */
export const formatDateRange = (first: string, last: string) => fullDate().formatRange(new Date(first), new Date(last));
