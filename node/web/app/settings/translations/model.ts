import type { Schemas } from "@kaiwa/sdk";

export type Setting = Schemas["TranslatableSetting"];
/** The translations into one language, by original text. */
export type Texts = Record<string, string>;

/** Returns whether a text lacks `language`, both in its own setting and in `texts`. */
export const isMissing = ({ original, own }: Schemas["TranslatableText"], language: string, texts: Texts) =>
  !own[language] && !textOf(texts, original).trim();

/** An original can be any word, such as `constructor`. */
export const textOf = (texts: Texts, original: string) => (Object.hasOwn(texts, original) && texts[original]) || "";

/** Counts distinct texts, because one translation serves every setting that has the text. */
export function progressOf(settings: Setting[], language: string, texts: Texts) {
  const all = settings.flatMap((setting) => setting.texts);
  const count = (some: typeof all) => new Set(some.map(({ original }) => original)).size;
  return { total: count(all), missing: count(all.filter((text) => isMissing(text, language, texts))) };
}

/** Returns the originals in `texts` that no setting has anymore. */
export function unusedOf(settings: Setting[], texts: Texts): string[] {
  const used = new Set(settings.flatMap((setting) => setting.texts.map(({ original }) => original)));
  return Object.keys(texts).filter((original) => !used.has(original));
}

/** Returns a placeholder of `translation` that `original` lacks. The server also finds those in conditions. */
export function unknownPlaceholder(original: string, translation: string): string | undefined {
  const names = [...translation.matchAll(/\{\{\s*([\p{L}\p{N}_]+)/gu)].map(([, name = ""]) => name);
  const known = original.match(/{[{%].*?[%}]}/gs)?.flatMap((tag) => tag.split(/[^\p{L}\p{N}_]+/u)) ?? [];
  return names.find((name) => !known.includes(name));
}
