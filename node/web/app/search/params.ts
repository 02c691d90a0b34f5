import { applyOverrides, type Filter, type Overrides } from "@/inbox/filters/filter";

/** Returns the digits of a query such as `#123`. */
export const conversationNumber = (text = ""): string | undefined =>
  /^#(\d{1,15})$/.exec(text.normalize("NFKC").trim())?.[1];

/** Converts the page's parameters to those of the API. */
export function toFilter({ text, ...conditions }: Overrides): Filter {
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
    },
  );
}
