import { locale, t } from "./i18n";

const TIME = { hour: "numeric", minute: "2-digit" } as const;

export const isSameDay = (firstMs: number, secondMs: number) =>
  new Date(firstMs).toDateString() === new Date(secondMs).toDateString();

function dayOptions(unixMs: number): Intl.DateTimeFormatOptions {
  const isThisYear = new Date(unixMs).getFullYear() === new Date().getFullYear();
  return { day: "numeric", month: "short", ...(isThisYear ? { weekday: "short" } : { year: "numeric" }) };
}

export const formatTime = (unixMs: number) => new Date(unixMs).toLocaleTimeString(locale, TIME);

/** Formats a date, with its year unless that is the current one. */
export const formatDay = (unixMs: number) => new Date(unixMs).toLocaleDateString(locale, dayOptions(unixMs));

/** Formats a time, with its date unless that is today. */
export function formatMoment(unixMs: number): string {
  if (isSameDay(unixMs, Date.now())) return formatTime(unixMs);
  return new Date(unixMs).toLocaleString(locale, { ...dayOptions(unixMs), ...TIME });
}

const inUnit = (unit: string) => new Intl.NumberFormat(locale, { style: "unit", unit, maximumFractionDigits: 1 });

export const formatSize = (bytes: number) =>
  bytes < 1e6 ? inUnit("kilobyte").format(Math.ceil(bytes / 1000)) : inUnit("megabyte").format(bytes / 1e6);

/** Describes a wait from its median to its 90th percentile. Returns `undefined` without an estimate. */
export function formatWait({ p50_ms, p90_ms }: { p50_ms?: number | null; p90_ms?: number | null }) {
  if (p50_ms == null) return undefined;
  if (p50_ms < 60_000 && (p90_ms ?? 0) < 120_000) return t("availability.soon");
  const [format, unitMs] = p50_ms < 5_400_000 ? [inUnit("minute"), 60_000] : [inUnit("hour"), 3_600_000];
  const [low, high] = [Math.max(1, Math.round(p50_ms / unitMs)), Math.ceil((p90_ms ?? 0) / unitMs)];
  return t("availability.wait", { duration: high > low ? format.formatRange(low, high) : format.format(low) });
}

/** Translates the markers for a wholly redacted message and for an agent who joins a call. */
export function messageText(text: string): string {
  if (text === "☎") return `☎ ${t("call.joined")}`;
  return text === "[redacted]" ? t("event.deleted") : text;
}
