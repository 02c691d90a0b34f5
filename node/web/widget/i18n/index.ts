import { Emitter } from "@kaiwa/sdk";
import en from "./locales/en.json";

export type MessageKey = keyof typeof en;
/** A file in `locales/`, whose name is its BCP 47 tag. Messages have `{placeholders}` but no plural forms. */
export type Catalog = Record<MessageKey, string>;

/** The build reduces each of these catalogs to its messages, in the order of the English keys. */
const loaders = import.meta.glob<Catalog | string[]>(["./locales/*.json", "!./locales/en.json"], { import: "default" });
const BUILT_IN = ["en", ...Object.keys(loaders).map((path) => path.slice("./locales/".length, -".json".length))];
/** The languages that the operator has added or corrected. See `src/translations.rs`. */
const added = (globalThis as { kaiwaTranslations?: { widget: string[] } }).kaiwaTranslations?.widget ?? [];
/** The tags of the languages that have a catalog. */
export const LANGUAGES = [...new Set([...BUILT_IN, ...added])];

/** The tag of the current catalog, such as `de`. */
export let language = "en";
/** The tag for formatting dates and numbers, such as `de-CH`. */
export let locale = "en";
export const languageChanged = new Emitter();
let catalog: Catalog = en;
let latestRequest = 0;
/** The language that the customer has chosen in the menu. It comes before that of the page. */
export let chosenLanguage: string | undefined;
let choiceKey = "";

export const direction = () => (/^(ar|ckb|dv|fa|he|ps|sd|ug|ur|yi)\b/.test(language) ? "rtl" : "ltr");

/** Parses a language tag, also one such as `pt_BR`. Returns `undefined` if it is invalid. */
export function parseTag(tag: string | null | undefined): Intl.Locale | undefined {
  try {
    return new Intl.Locale(tag?.replaceAll("_", "-") ?? "");
  } catch {
    return undefined;
  }
}

/** Returns the tag in `available` that has the language of `wanted`, preferring the same script and region. */
export function matchLanguage(wanted: string, available: string[]): string | undefined {
  const target = parseTag(wanted)?.maximize();
  let matches = available;
  for (const part of ["language", "script", "region"] as const) {
    const closer = matches.filter((tag) => target && parseTag(tag)?.maximize()[part] === target[part]);
    if (closer.length || part === "language") matches = closer;
  }
  return matches.includes(wanted) ? wanted : matches[0];
}

/** Returns the catalog of one of `LANGUAGES`. Messages that are missing or empty come from a built-in catalog. */
async function download(tag: string): Promise<Catalog> {
  const script = import.meta.url;
  const layers = await Promise.all([
    en,
    loaders[`./locales/${matchLanguage(tag, BUILT_IN)}.json`]?.().then((messages) => {
      const texts: string[] = Object.values(messages);
      return Object.fromEntries(Object.keys(en).map((key, index) => [key, texts[index]]));
    }),
    added.includes(tag) && fetch(new URL(`../translations/widget/${tag}.json`, script)).then((file) => file.json()),
  ]);
  return Object.fromEntries(
    layers.flatMap((layer) => Object.entries(layer || {})).filter(([, text]) => text),
  ) as Catalog;
}

/** Switches to the customer's choice, the first of `preferred` that has a catalog, or English. Changes nothing if the download fails. */
export async function setLanguage(preferred: readonly (string | null | undefined)[]): Promise<void> {
  const request = ++latestRequest;
  const tag =
    parseTag([chosenLanguage, ...preferred].find((one) => one && matchLanguage(one, LANGUAGES)))?.baseName ?? "en";
  const match = matchLanguage(tag, LANGUAGES) ?? "en";
  const loaded = await download(match).catch(console.error);
  if (!loaded || request !== latestRequest || tag === locale) return;
  [catalog, language, locale] = [loaded, match, tag];
  languageChanged.emit();
}

/** Reads the choice that this browser has stored. It is ignored if the menu no longer has it among the `offered` tags. */
export function restoreChoice(storageKey: string, offered: string[] = LANGUAGES): void {
  choiceKey = `${storageKey}:language`;
  try {
    const tag = localStorage.getItem(choiceKey);
    chosenLanguage = tag && offered.length > 1 && matchLanguage(tag, offered) ? tag : undefined;
  } catch {
    // Blocked storage holds nothing.
  }
}

/** Switches to the customer's choice, and remembers it. Resolves to `false` if its download fails. */
export async function chooseLanguage(tag: string): Promise<boolean> {
  const previous = chosenLanguage;
  chosenLanguage = tag;
  await setLanguage([]);
  if (language !== tag) chosenLanguage = previous;
  try {
    if (language === tag && choiceKey) localStorage.setItem(choiceKey, tag);
  } catch {
    // The choice then lasts as long as the page.
  }
  return language === tag;
}

/** The attributes that state a conversation's language. Routing rules get it without a script, such as `zh`. */
export const languageAttributes = () => ({
  language: language.replace(/-.*/, ""),
  ...((chosenLanguage || language === "zh-Hant") && { chosen_language: language }),
});

/** Returns a message in the current language, with its `{placeholders}` filled in. */
export function t(key: MessageKey, values?: Record<string, string | number>): string {
  return catalog[key].replace(/{(\w+)}/g, (_, name) => {
    const value = values?.[name] ?? "";
    // Isolation keeps a Latin name or a phone number from reordering a right-to-left sentence.
    if (typeof value === "string") return direction() === "rtl" ? `\u2068${value}\u2069` : value;
    return value.toLocaleString(locale);
  });
}

/** Returns the message `error.CODE` for an `ApiError`, or a general one. The server's own description is English. */
export function errorText(error: unknown): string {
  return catalog[`error.${(error as { code?: string } | undefined)?.code}` as MessageKey] ?? t("error.generic");
}

/** A tenant's text, by language tag. */
export type Texts = Record<string, string> | null | undefined;

/** Returns a tenant's text in the current language, if there is one. */
export function translated(texts: Texts, tag = locale): string | undefined {
  return texts?.[matchLanguage(tag, Object.keys(texts)) ?? ""];
}

/** Returns how a choice or another text of one language is shown. `table` has its translations, by original. */
export const labelOf = (original: string, table?: Record<string, Texts>) => translated(table?.[original]) ?? original;

/** Returns a tenant's text in the current language, or else in `fallback`, English or any language. */
export function localized(texts: Texts, fallback?: string | null): string | undefined {
  return translated(texts) ?? translated(texts, fallback ?? "en") ?? texts?.en ?? Object.values(texts ?? {})[0];
}
