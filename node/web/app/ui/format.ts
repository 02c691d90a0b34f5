/** Formatting in the user's locale and time zone. Times are Unix milliseconds, and durations are milliseconds. */
import { locale, t } from "@/i18n";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

function dateFormat(options: Intl.DateTimeFormatOptions): (at: number | Date) => string {
  // Creating a format is slow, so it waits for the first use.
  let format: Intl.DateTimeFormat | undefined;
  return (at) => {
    format ??= new Intl.DateTimeFormat(locale, options);
    return format.format(at);
  };
}

/** Formats as "Mar 4, 2026". */
export const formatDate = dateFormat({ dateStyle: "medium" });
/** Formats as "9:05 AM". */
export const formatTime = dateFormat({ timeStyle: "short" });
/** Formats as "Mar 4, 2026, 9:05 AM". */
export const formatDateTime = dateFormat({ dateStyle: "medium", timeStyle: "short" });
const formatMonthDay = dateFormat({ month: "short", day: "numeric" });
const formatWeekday = dateFormat({ weekday: "short", year: "numeric", month: "short", day: "numeric" });
const relative = new Intl.RelativeTimeFormat(locale);

/** Formats as "Today", "Yesterday", "Tomorrow" or "Wed, Mar 4, 2026". */
export function formatDay(at: number, now = Date.now()): string {
  // Rounding absorbs the 23- and 25-hour days of daylight saving time.
  const days = Math.round((new Date(at).setHours(0, 0, 0, 0) - new Date(now).setHours(0, 0, 0, 0)) / DAY);
  const name = (["ui.yesterday", "ui.today", "ui.tomorrow"] as const)[days + 1];
  return name ? t(name) : formatWeekday(at);
}

/** Formats as "5 minutes ago" or "in 2 hours", or as "5m" if compact. From a week on, it gives the date. */
export function formatRelative(at: number, now = Date.now(), compact = false): string {
  const distance = Math.abs(at - now);
  if (distance < MINUTE) return t(compact ? "ui.now" : "ui.justNow");
  if (distance >= 7 * DAY)
    return new Date(at).getFullYear() === new Date(now).getFullYear() ? formatMonthDay(at) : formatDate(at);
  const unit = distance < HOUR ? "minute" : distance < DAY ? "hour" : "day";
  const amount = distance / { minute: MINUTE, hour: HOUR, day: DAY }[unit];
  const count = at > now ? Math.round(amount) : Math.floor(amount);
  return compact ? t(`ui.unit.${unit}`, { count }) : relative.format(at > now ? count : -count, unit);
}

/** Formats a duration in its two largest units, such as "2h 5m". */
export function formatDuration(duration: number): string {
  const seconds = Math.max(0, Math.round(duration / 1000));
  const parts = [
    ["day", Math.floor(seconds / 86_400)],
    ["hour", Math.floor(seconds / 3600) % 24],
    ["minute", Math.floor(seconds / 60) % 60],
    ["second", seconds % 60],
  ] as const;
  const first = parts.findIndex(([, count]) => count > 0);
  if (first < 0) return t("ui.unit.second", { count: 0 });
  return parts
    .slice(first, first + 2)
    .filter(([, count]) => count > 0)
    .map(([unit, count]) => t(`ui.unit.${unit}`, { count }))
    .join(" ");
}

/** Formats a running timer as "1:05" or "1:02:05". */
export function formatClock(duration: number): string {
  const seconds = Math.max(0, Math.floor(duration / 1000));
  const minutes = Math.floor(seconds / 60);
  const pad = (value: number) => String(value % 60).padStart(2, "0");
  return minutes < 60 ? `${minutes}:${pad(seconds)}` : `${Math.floor(minutes / 60)}:${pad(minutes)}:${pad(seconds)}`;
}

const numberFormats = new Map<string, Intl.NumberFormat>();

export function formatNumber(value: number, options: Intl.NumberFormatOptions = {}): string {
  const key = JSON.stringify(options);
  const format = numberFormats.get(key) ?? new Intl.NumberFormat(locale, options);
  numberFormats.set(key, format);
  return format.format(value);
}

/** Formats a size in decimal units, such as "1.2 MB". */
export function formatBytes(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${formatNumber(bytes / 1000 ** power, { maximumFractionDigits: power > 1 ? 1 : 0 })} ${["B", "kB", "MB", "GB"][power]}`;
}

export { humanize } from "@/i18n";

/** Returns the initials of a name or email address: one character for CJK names, and none for a phone number. */
export function initials(name: string): string {
  const [first = "", ...rest] = name.replace(/[@(].*/, "").match(/(?<=^|[\s._])\p{L}/gu) ?? [];
  const hasCase = first.toUpperCase() !== first.toLowerCase();
  return (hasCase ? first + (rest.at(-1) ?? "") : first).toUpperCase();
}
