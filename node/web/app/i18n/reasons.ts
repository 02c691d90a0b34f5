/**
 * Translates the sentences that the server writes in English: validation errors, routing checks, and why a delivery or
 * an action failed. Many are stored as text, also by version 1.0, so they have no code to look up. Instead, each
 * `text.*` message of the English catalog is the server's sentence, with a placeholder for each part that varies.
 * `node/libs/i18n/src/reasons.rs` does the same for notifications. Both are tested with the examples beside it.
 */

import english from "./en/reasons.json";

type Format = (key: keyof typeof english, values: Record<string, string>) => string;

const PLACEHOLDER = /\{(\w+)\}/;
/** Keeps the cost of matching bounded. The server's own sentences are shorter. */
const LENGTH_MAX = 600;
/** The most parts of one text that are compared with the catalog. Another system can choose the text. */
const STEPS_MAX = 64;
/** The placeholders that can hold another system's words. */
const CAUSES = ["cause", "error", "reason", "why"];

function patternsOf(prefix: string) {
  return (
    Object.entries(english)
      .filter(([key]) => key.startsWith(prefix))
      .map(([key, message]) => ({ key: key as keyof typeof english, pieces: message.split(PLACEHOLDER) }))
      .map((pattern) => ({ ...pattern, literals: pattern.pieces.filter((_, index) => index % 2 === 0) }))
      // The most specific pattern wins.
      .sort((a, b) => b.literals.join("").length - a.literals.join("").length)
  );
}

/** Returns the functions that translate a sentence and a note. Each returns `undefined` if it knows no part of the text. */
export function createTranslator(format: Format) {
  const [sentences, notes] = [patternsOf("text."), patternsOf("note.")];
  const quote = (text: string) => format("verbatim", { text });
  let steps = 0;

  /** Keeps a short pattern, such as `the number {value}`, from swallowing the rest of another sentence. */
  function fits(value: string, before: string, after: string): boolean {
    if (/([`"(]|[:;.] |because )$/.test(before)) return true;
    const isPlain = !/[:;] /.test(value) && (after !== "" || !value.includes(" ") || /[`"]/.test(value));
    return isPlain || whole(value) !== undefined;
  }

  function translateValue(name: string, value: string, before: string): string {
    // A quoted value is a name. Any other can be a sentence itself.
    if (/[`"]$/.test(before)) return value;
    return translate(value) ?? (CAUSES.includes(name) && value.includes(" ") ? quote(value) : value);
  }

  function whole(text: string, patterns = sentences): string | undefined {
    if (steps-- <= 0) return undefined;
    for (const { key, pieces, literals } of patterns) {
      if (!literals.every((literal) => text.includes(literal))) continue;
      const source = literals.map((literal) => literal.replace(/[^\w ]/g, "\\$&")).join("(.*?)");
      const found = new RegExp(`^${source}$`, "s").exec(text)?.slice(1);
      if (!found?.every((value, index) => fits(value, literals[index] ?? "", literals[index + 1] ?? ""))) continue;
      const values = found.map((value, index) => {
        const name = pieces[index * 2 + 1] ?? "";
        return [name, translateValue(name, value, literals[index] ?? "")];
      });
      return format(key, Object.fromEntries(values));
    }
    return undefined;
  }

  function translate(text: string): string | undefined {
    const known = whole(text);
    if (known || steps <= 0) return known;
    // The server appends a hint, a cause or a status code to a sentence. Either side can contain a separator itself.
    for (const { index } of text.matchAll(/[:;] /g)) {
      const [first, rest] = [whole(text.slice(0, index)), text.slice(index + 2)];
      if (first) return format("join", { first, second: translate(rest) ?? quote(rest) });
    }
    const [, main = "", detail = ""] = /^(.+) \(([^()]+)\)$/s.exec(text) ?? [];
    const lead = main && translate(main);
    if (lead) return format("aside", { text: lead, detail });
    // What remains is a known sentence after a field's name or a provider's own words.
    const [, prefix, rest = ""] = /^(.+?[:;] )(.+)$/s.exec(text) ?? [];
    const tail = prefix && translate(rest);
    if (!tail) return undefined;
    const words = prefix.slice(0, -2);
    return words.includes(" ") ? format("join", { first: quote(words), second: tail }) : prefix + tail;
  }

  const bounded = (match: (text: string) => string | undefined) => (text: string) => {
    steps = STEPS_MAX;
    return text.length > LENGTH_MAX ? undefined : match(text)?.trim();
  };
  return { sentence: bounded(translate), note: bounded((text) => whole(text, notes)) };
}
