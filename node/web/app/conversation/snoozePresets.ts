import { locale } from "@/i18n";

const SIX_DAYS_MS = 6 * 86_400_000;

/** Returns the suggested snooze times, in Unix milliseconds. Mornings are at 9:00 in the browser's time zone. */
export function snoozePresets(now: Date) {
  const inMinutes = (minutes: number) => now.getTime() + minutes * 60_000;
  const morningIn = (days: number) => new Date(now.getFullYear(), now.getMonth(), now.getDate() + days, 9).getTime();
  const daysToMonday = (8 - now.getDay()) % 7 || 7;
  return {
    quarterHour: inMinutes(15),
    hour: inMinutes(60),
    threeHours: inMinutes(180),
    tomorrow: morningIn(1),
    // On a Sunday, the coming Monday is already offered as tomorrow.
    nextWeek: morningIn(daysToMonday === 1 ? 8 : daysToMonday),
  };
}

/** Formats a suggested time. A weekday alone would read as the coming one, so a time about a week away has its date. */
export function formatPreset(at: number, now: Date): string {
  const format: Intl.DateTimeFormatOptions = { hour: "numeric", minute: "2-digit" };
  if (new Date(at).getDate() !== now.getDate()) format.weekday = "short";
  const isFar = at - now.getTime() > SIX_DAYS_MS;
  return new Date(at).toLocaleString(locale, isFar ? { ...format, month: "short", day: "numeric" } : format);
}
