import builtIn, { type Areas } from "virtual:messages";
import { IntlMessageFormat, type PrimitiveType } from "intl-messageformat";
import type english from "./en";

export { humanize } from "./humanize";

/** The areas that only some screens need. Each screen loads its own. */
interface LazyCatalogs {
  account: typeof import("./en/account.json");
  ai: typeof import("./en/ai.json");
  audio: typeof import("./en/audio.json");
  audit: typeof import("./en/audit.json");
  auth: typeof import("./en/auth.json");
  automation: typeof import("./en/automation.json");
  bots: typeof import("./en/bots.json");
  canned: typeof import("./en/canned.json");
  chat: typeof import("./en/chat.json");
  cobrowse: typeof import("./en/cobrowse.json");
  conditions: typeof import("./en/conditions.json");
  contactImport: typeof import("./en/contactImport.json");
  demoCluster: typeof import("./en/demoCluster.json");
  dialer: typeof import("./en/dialer.json");
  directory: typeof import("./en/directory.json");
  email: typeof import("./en/email.json");
  explanation: typeof import("./en/explanation.json");
  finder: typeof import("./en/finder.json");
  followUp: typeof import("./en/followUp.json");
  insights: typeof import("./en/insights.json");
  interactive: typeof import("./en/interactive.json");
  ivr: typeof import("./en/ivr.json");
  knowledge: typeof import("./en/knowledge.json");
  live: typeof import("./en/live.json");
  mailboxes: typeof import("./en/mailboxes.json");
  messaging: typeof import("./en/messaging.json");
  onboarding: typeof import("./en/onboarding.json");
  outbound: typeof import("./en/outbound.json");
  people: typeof import("./en/people.json");
  phoneLines: typeof import("./en/phoneLines.json");
  planning: typeof import("./en/planning.json");
  policy: typeof import("./en/policy.json");
  privacy: typeof import("./en/privacy.json");
  quality: typeof import("./en/quality.json");
  reasons: typeof import("./en/reasons.json");
  reports: typeof import("./en/reports.json");
  resources: typeof import("./en/resources.json");
  schema: typeof import("./en/schema.json");
  security: typeof import("./en/security.json");
  settings: typeof import("./en/settings.json");
  shifts: typeof import("./en/shifts.json");
  slas: typeof import("./en/slas.json");
  softphone: typeof import("./en/softphone.json");
  system: typeof import("./en/system.json");
  templates: typeof import("./en/templates.json");
  widgets: typeof import("./en/widgets.json");
  workforce: typeof import("./en/workforce.json");
}
export type LazyArea = keyof LazyCatalogs;

type Catalog = typeof english & LazyCatalogs;
/** The name of a catalog file and a key in it, such as `inbox.view.mine`. */
export type MessageKey = { [Area in keyof Catalog]: `${Area}.${keyof Catalog[Area] & string}` }[keyof Catalog];

/** The languages that the operator has added or corrected. See `src/translations.rs`. */
const added = (globalThis as { kaiwaTranslations?: { app: string[] } }).kaiwaTranslations?.app ?? [];
/** The tags of all languages. */
export const LANGUAGES = [...new Set([...Object.keys(builtIn), ...added])].sort();

const STORAGE_KEY = "kaiwa:language";
const browserLocales = globalThis.navigator?.languages ?? [];

/** Returns the tag among `available` that is `wanted`, or else one with the same language and script. */
function match(wanted: string | null | undefined, available: string[]): string | undefined {
  const scriptOf = (tag: string) => new Intl.Locale(tag).maximize().baseName.split("-", 2).join();
  try {
    return available.find((tag) => tag === wanted) ?? available.find((tag) => scriptOf(tag) === scriptOf(wanted ?? ""));
  } catch {
    return undefined; // `wanted` is missing or malformed.
  }
}

/** The language of the interface. It is fixed until the page reloads. */
export const language: string =
  [globalThis.localStorage?.getItem(STORAGE_KEY), ...browserLocales]
    .map((tag) => match(tag, LANGUAGES))
    .find(Boolean) ?? "en";

/** The locale for dates and numbers. It keeps the browser's region, such as `en-GB`. */
export const locale: string =
  browserLocales.find((tag) => tag.startsWith(`${language}-`) && /^[a-z]{2}-[A-Z]{2}$/.test(tag)) ?? language;

/** The language for the API's fields that accept only English and Japanese. */
export const apiLanguage = (["en", "ja"] as const).find((tag) => language.split("-")[0] === tag);

const builtInLanguage = match(language, Object.keys(builtIn)) ?? "en";
const [{ first, lazy }, findAdded] = await Promise.all([
  (builtIn[builtInLanguage] ?? builtIn.en)(),
  // Without its translation, for example offline, the application still starts.
  added.includes(language)
    ? import("./added").then(({ loadAdded }) => loadAdded(language)).catch(console.error)
    : undefined,
]);

const messages = new Map<string, Areas[string][string]>();
const formats = new Map<string, IntlMessageFormat>();

function addAreas(areas: Areas = {}): void {
  for (const [area, entries] of Object.entries(areas)) {
    for (const [key, message] of Object.entries(entries)) messages.set(`${area}.${key}`, message);
  }
}
addAreas(first);

const load = async (name: string) => addAreas((await lazy[name]?.())?.default);

/** Translates the server's sentences. It is missing in English, and until the first load is over. */
let translator: ReturnType<typeof import("./reasons").createTranslator> | undefined;
let deferred: Promise<unknown> | undefined;

async function loadTranslator(): Promise<void> {
  const [{ createTranslator }] = await Promise.all([import("./reasons"), load("reasons")]);
  translator = createTranslator((key, values) => t(`reasons.${key}`, values));
}

/** Loads the messages that the first load omits. A build inserts a call before each `import()` of the first load. */
export function loadDeferredMessages(): Promise<unknown> {
  // A screen still works with the server's sentences in English.
  deferred ??= Promise.all([load("shared"), language !== "en" && loadTranslator().catch(console.error)]);
  return deferred;
}
if (import.meta.env.DEV) await loadDeferredMessages();

/** Loads one of the lazy areas. Await it along with the code that uses its messages. */
export const loadCatalog = (area: LazyArea): Promise<void> => load(area);

/** Returns whether `area` needs {@link loadCatalog}. */
export const isLazyArea = (area?: string): area is LazyArea => Object.hasOwn(lazy, area ?? "");

/** Resolves to a module once the catalogs that it uses have loaded too. */
export async function withCatalogs<Module>(module: Promise<Module>, ...areas: LazyArea[]): Promise<Module> {
  return (await Promise.all([module, ...areas.map(loadCatalog)]))[0];
}

/** Returns whether the catalog has a key that was built at run time, for example from an error code. */
export function isMessageKey(key: string): key is MessageKey {
  return messages.has(key);
}

/** Formats an ICU message. Throws if `values` lacks one of its arguments. */
export function t(key: MessageKey, values?: Record<string, PrimitiveType>): string {
  const format = (id: string, message: Areas[string][string], tag: string) => {
    if (typeof message === "string" && !message.includes("{")) return message;
    if (!formats.has(id)) formats.set(id, new IntlMessageFormat(message, tag, undefined, { ignoreTag: true }));
    return formats.get(id)?.format(values) as string;
  };
  try {
    const own = findAdded?.(key);
    if (own) return format(`+${key}`, own, locale);
  } catch (error) {
    // The node checks a translation's syntax, but not whether a format suits its value.
    console.error(`The translation of ${key} is invalid.`, error);
  }
  // An English message needs English plural rules.
  return format(key, messages.get(key) ?? key, builtInLanguage === language ? locale : builtInLanguage);
}

/** Translates a sentence that the server wrote in English. Returns `undefined` in English, and for an unknown one. */
export const translateReason = (text: string): string | undefined => translator?.sentence(text);

/** Returns a message's text, translated if it is a note that the server stores in place of an email. */
export const serverNote = (text: string): string => translator?.note(text) ?? text;

/**
 * Returns the server's English text in the user's language, as a part of a longer message. Unknown text, such as a
 * provider's own, is quoted and marked as the original.
 */
export const serverText = (text: string): string =>
  translateReason(text) ?? (translator && text ? t("reasons.verbatim", { text }) : text);

/** Like {@link serverText}, with quotation marks instead of backticks. */
export const serverPhrase = (text: string): string => serverText(text).replace(/`([^`]*)`/g, "“$1”");

/** The first letter of a sentence that starts with a word. An address, a URL or a field's name keeps its case. */
const FIRST_LETTER = /^[a-z](?=[a-z'’-]*[,:;.]?(?:\s|$))/;

/** Like {@link serverPhrase}, for an error that stands alone. Unknown text follows a general sentence about `code`. */
export function serverSentence(text: string, code = ""): string {
  const phrase = serverPhrase(text);
  if (!translator || !text) return phrase.replace(FIRST_LETTER, (first) => first.toUpperCase());
  if (translateReason(text)) return phrase;
  const key = `reasons.code.${code}`;
  return t("reasons.explained", { summary: t(isMessageKey(key) ? key : "reasons.problem"), detail: phrase });
}

/** Returns a language's own name for itself. */
export function nativeName(tag: string): string {
  const name = new Intl.DisplayNames(tag, { type: "language" }).of(tag) ?? tag;
  return name.replace(/^\p{Script=Latin}|^\p{Script=Cyrillic}/u, (first) => first.toLocaleUpperCase(tag));
}

/** Stores the language for this browser and reloads the page. */
export function setLanguage(next: string): void {
  localStorage.setItem(STORAGE_KEY, next);
  location.reload();
}
