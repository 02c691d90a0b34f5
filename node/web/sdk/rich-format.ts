import type { Schemas } from "./types";

/**
 * Returns the decimal places of a currency's ISO 4217 minor unit, as in `node/core/engine/src/interactive/plain.rs`.
 * `Intl` reports the places in everyday use instead, which would show IQD 1,000 times too high.
 */
export function currencyExponent(currency: string): number {
  if (/BIF|CLP|DJF|GNF|ISK|JPY|KMF|KRW|PYG|RWF|UGX|UYI|VND|VUV|XAF|XOF|XPF/.test(currency)) return 0;
  if (/BHD|IQD|JOD|KWD|LYD|OMR|TND/.test(currency)) return 3;
  return /CLF|UYW/.test(currency) ? 4 : 2;
}

/** Formats an amount in minor units, without rounding it. */
export function formatMoney(amount: number, currency: string, locale: string): string {
  const digits = currencyExponent(currency);
  const fraction = amount % 10 ** digits ? { minimumFractionDigits: digits, maximumFractionDigits: digits } : {};
  return (amount / 10 ** digits).toLocaleString(locale, { style: "currency", currency, ...fraction });
}

/** An item or adjustment. `amount` is for the whole quantity, in minor units. */
export interface CartLine {
  label: string;
  quantity: number;
  amount: number;
  image?: string | null;
}

/** Returns a cart's items followed by its adjustments, and their total in minor units. */
export function summarizeCart({ items, adjustments = [] }: Schemas["RichCart"]): { lines: CartLine[]; total: number } {
  const lines = [
    ...items.map(({ title, quantity, unit_amount, image }) => ({
      label: title,
      quantity: quantity ?? 1,
      amount: unit_amount * (quantity ?? 1),
      image,
    })),
    ...adjustments.map((adjustment) => ({ ...adjustment, quantity: 1 })),
  ];
  return { lines, total: lines.reduce((sum, { amount }) => sum + amount, 0) };
}

/** Returns this device's name for a time zone. Returns the device's own zone if `timeZone` is omitted or unknown. */
export function resolveZone(timeZone?: string): string {
  try {
    return new Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone;
  } catch {
    return resolveZone();
  }
}

/** The slots that start on one calendar day. */
export interface SlotDay {
  label: string;
  slots: (Schemas["RichSlot"] & { label: string })[];
}

/** Sorts slots and groups them by their day in `timeZone`. On a day when the clocks change, times name their zone. */
export function slotsByDay(items: Schemas["RichSlot"][], timeZone: string, locale: string): SlotDay[] {
  const formatter = (options: Intl.DateTimeFormatOptions) => {
    const { format } = new Intl.DateTimeFormat(locale, { ...options, timeZone });
    return ({ start }: Schemas["RichSlot"]) => format(Date.parse(start));
  };
  const sorted = items
    .filter(({ start }) => Date.parse(start))
    .sort((a, b) => Date.parse(a.start) - Date.parse(b.start));
  const year = formatter({ year: "numeric" });
  const thisYear = year({ start: new Date().toISOString() });
  const showsYear = sorted.some((slot) => year(slot) !== thisYear);
  const day = formatter({ weekday: "short", month: "short", day: "numeric", year: showsYear ? "numeric" : undefined });
  const offset = formatter({ timeZoneName: "short" });
  const days = new Map<string, Schemas["RichSlot"][]>();
  for (const slot of sorted) days.set(day(slot), [...(days.get(day(slot)) ?? []), slot]);
  return [...days].map(([label, slots]) => {
    const timeZoneName = new Set(slots.map(offset)).size > 1 ? "short" : undefined;
    const time = formatter({ hour: "numeric", minute: "2-digit", timeZoneName });
    return { label, slots: slots.map((slot) => ({ ...slot, label: time(slot) })) };
  });
}
