/**
 * Translates the sentences that the server writes in English: validation errors, routing checks, and why a delivery or
 * an action failed. Many are stored as text, also by version 1.0, so they have no code to look up. Instead, each
 * `text.*` message of the English catalog is the server's sentence, with a placeholder for each part that varies.
 */

import english from "./en/reasons.json";

type Format = (key: keyof typeof english, values: Record<string, string>) => string;

const PLACEHOLDER = /\{(\w+)\}/;
/** Keeps the cost of matching bounded. The server's own sentences are shorter. */
const LENGTH_MAX = 600;

/** Returns a function that translates a sentence, or returns `undefined` if it knows no part of it. */
export function createTranslator(format: Format): (text: string) => string | undefined {
  const patterns = Object.entries(english)
    .filter(([key]) => key.startsWith("text."))
    .map(([key, message]) => ({ key: key as keyof typeof english, pieces: message.split(PLACEHOLDER) }))
    .map((pattern) => ({ ...pattern, literals: pattern.pieces.filter((_, index) => index % 2 === 0) }))
    // The most specific pattern wins.
    .sort((a, b) => b.literals.join("").length - a.literals.join("").length);

  /** Keeps a short pattern, such as `the number {value}`, from swallowing the rest of another sentence. */
  function fits(value: string, before: string, after: string): boolean {
    if (/([`"(]|[:;.] |because )$/.test(before)) return true;
    const isPlain = !/[:;] /.test(value) && (after !== "" || !value.includes(" ") || /[`"]/.test(value));
    return isPlain || whole(value) !== undefined;
  }

  function whole(text: string): string | undefined {
    for (const { key, pieces, literals } of patterns) {
      if (!literals.every((literal) => text.includes(literal))) continue;
      const source = literals.map((literal) => literal.replace(/[^\w ]/g, "\\$&")).join("(.*?)");
      const found = new RegExp(`^${source}$`, "s").exec(text)?.slice(1);
      if (!found?.every((value, index) => fits(value, literals[index] ?? "", literals[index + 1] ?? ""))) continue;
      // A quoted value is a name. Any other can be a sentence itself.
      const values = found.map((value, index) => [
        pieces[index * 2 + 1],
        /[`"]$/.test(literals[index] ?? "") ? value : (translate(value) ?? value),
      ]);
      return format(key, Object.fromEntries(values));
    }
    return undefined;
  }

  function translate(text: string): string | undefined {
    const known = whole(text);
    if (known) return known;
    // The server appends a hint, a cause or a status code to a sentence. Either side can contain a separator itself.
    for (const { index } of text.matchAll(/[:;] /g)) {
      const [first, rest] = [whole(text.slice(0, index)), text.slice(index + 2)];
      if (first) return format("join", { first, second: translate(rest) ?? rest });
    }
    const [, main = "", detail = ""] = /^(.+) \(([^()]+)\)$/s.exec(text) ?? [];
    const lead = main && translate(main);
    if (lead) return format("aside", { text: lead, detail });
    // What remains is a known sentence after a field's name or a provider's own words.
    const [, prefix, rest = ""] = /^(.+?[:;] )(.+)$/s.exec(text) ?? [];
    const tail = prefix && translate(rest);
    return tail ? prefix + tail : undefined;
  }

  return (text) => (text.length > LENGTH_MAX ? undefined : translate(text)?.trim());
}
