/** Turns the operators in typed text, such as `tag:refund`, into conditions. */

import { fold } from "@/ui/match";
import type { Facet } from "./facets";
import { facetChange, type Overrides, splitList } from "./filter";

type Choices = Pick<Facet, "key" | "items" | "multiple">;

/** Matches a phrase too, so that nothing inside one counts as an operator. */
const OPERATOR = /"[^"]*"|(?<!\S)([a-z]+)[:：](?:"([^"]+)"|([^\s"]+))/gi;

/** The operators that are complete conditions. `is:` also takes a status. */
const FIXED: Record<string, Overrides> = {
  "is:unread": { unread: "true" },
  "is:unanswered": { needs_reply: "true" },
  "is:unassigned": { assignee: "none" },
  "is:starred": { starred: "me" },
  "is:following": { following: "me" },
  "is:spam": { spam: "true" },
  "is:closed": { status: "resolved" },
  "has:attachment": { attachment: "true" },
  "from:me": { replied: "me" },
};

/** Returns the ID of the choice with this ID or label, or of the only one whose label has this word. */
function findChoice({ items }: Choices, typed: string): string | undefined {
  const folded = fold(typed);
  const exact =
    items.find(({ id, label }) => id.toLowerCase() === typed || label.toLowerCase() === typed) ??
    items.find(({ label }) => fold(label) === folded);
  const partial = items.filter(({ label }) => fold(label).split(/\s+/).includes(folded));
  return (exact ?? (partial.length === 1 ? partial[0] : undefined))?.id;
}

/** Returns the name or address after the first `from:` that stands for a contact. */
export function senderIn(text: string): string | undefined {
  for (const [, name, phrase, word] of text.matchAll(OPERATOR)) {
    if (name?.toLowerCase() === "from" && (phrase ?? word)?.toLowerCase() !== "me") return phrase ?? word;
  }
  return undefined;
}

/**
 * Returns the changes to `filter` that `text` asks for, including the remaining text. An operator that names nothing
 * stays in the text. `customer` is the contact for `senderIn`, `null` if it has no single one, and `undefined` until
 * that is known.
 */
export function readOperators(text: string, filter: Overrides, facets: Choices[], customer?: string | null): Overrides {
  const changes: Overrides = {};
  const sender = senderIn(text);
  const rest = text.replace(OPERATOR, (all, typedName?: string, phrase?: string, word?: string) => {
    const [name, value] = [typedName?.toLowerCase(), phrase ?? word ?? ""];
    const fixed = FIXED[`${name}:${value.toLowerCase()}`];
    if (fixed) {
      Object.assign(changes, fixed);
      return "";
    }
    if (name === "from" && value === sender && customer !== undefined) {
      // Words match contacts too.
      if (customer === null) return phrase ? `"${phrase}"` : value;
      changes.customer = customer;
      return "";
    }
    const facet = facets.find(({ key }) => key === (name === "is" ? "status" : name));
    const id = facet && findChoice(facet, value.toLowerCase());
    if (!facet || !id) return all;
    const earlier = changes[facet.key] ?? filter[facet.key] ?? "";
    Object.assign(changes, facetChange(facet, facet.multiple ? splitList(`${earlier},${id}`).join(",") : id));
    return "";
  });
  return { ...changes, text: rest === text ? text : rest.replace(/\s+/g, " ").trim() };
}
