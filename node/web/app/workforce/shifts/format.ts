import { dateAt, formatDateRange, formatDayName, formatTimeIn, formatTimeRange, startOfDay } from "../calendar";

export interface Period {
  start_ms: number;
  end_ms: number;
}

export const zoneName = (zone: string) => zone.replaceAll("_", " ");

/** Formats as "Wed, Mar 4 · 9:00 AM – 5:30 PM". */
export const formatShift = ({ start_ms, end_ms }: Period, zone: string) =>
  `${formatDayName(dateAt(start_ms, zone))} · ${formatTimeRange(start_ms, end_ms, zone)}`;

/** Formats whole days as dates, and any other period with its times. */
export function formatTimeOff(period: Period, zone: string): string {
  const ends = [period.start_ms, period.end_ms];
  const [first, last] = [dateAt(period.start_ms, zone), dateAt(period.end_ms - 1, zone)];
  if (ends.every((at) => at === startOfDay(dateAt(at, zone), zone))) return formatDateRange(first, last);
  if (first === last) return formatShift(period, zone);
  return ends.map((at) => `${formatDayName(dateAt(at, zone))} ${formatTimeIn(at, zone)}`).join(" – ");
}
