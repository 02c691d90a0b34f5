import { applyOverrides, type Filter, type Overrides } from "@/inbox/filters/filter";

/** Dates are local days as `YYYY-MM-DD`, and both ends are included. */
export interface DateRange {
  from?: string;
  to?: string;
}

export type SearchParams = Overrides & DateRange;

/** Returns local midnight of a `YYYY-MM-DD` day plus `offset` days, or `undefined` if the day is invalid. */
export function startOfDay(day: string | undefined, offset = 0): number | undefined {
  const date = new Date(`${day}T00:00`);
  const time = date.setDate(date.getDate() + offset);
  return time >= 0 ? time : undefined;
}

/** Returns the digits of a query such as `#123`. */
export const conversationNumber = (text = ""): string | undefined =>
  /^#(\d{1,15})$/.exec(text.normalize("NFKC").trim())?.[1];

/** Converts the page's parameters to those of the API. */
export function toFilter({ from, to, text, ...conditions }: SearchParams): Filter {
  const number = conversationNumber(text);
  if (number) return { number };
  // The API rejects text without words, such as the quotation mark that starts a phrase.
  const hasWords = /[\p{L}\p{N}]/u.test(text ?? "");
  return applyOverrides(
    {},
    {
      ...conditions,
      text: hasWords ? text?.trim() : undefined,
      sort: !hasWords && conditions.sort === "relevance" ? undefined : conditions.sort,
      started_from_ms: startOfDay(from)?.toString(),
      started_until_ms: startOfDay(to, 1)?.toString(),
    },
  );
}
