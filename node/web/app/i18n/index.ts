import { IntlMessageFormat, type PrimitiveType } from "intl-messageformat";
import type english from "./en";

export { humanize } from "./humanize";

/** The supported languages, each with its name in that language. */
export const LANGUAGES = { en: "English", ja: "日本語" } as const;
export type Language = keyof typeof LANGUAGES;

/** The areas that only some screens need. Each screen loads its own. */
export const LAZY_CATALOGS = {
  audio: { en: () => import("./en/audio.json"), ja: () => import("./ja/audio.json") },
  account: { en: () => import("./en/account.json"), ja: () => import("./ja/account.json") },
  ai: { en: () => import("./en/ai.json"), ja: () => import("./ja/ai.json") },
  auth: { en: () => import("./en/auth.json"), ja: () => import("./ja/auth.json") },
  directory: { en: () => import("./en/directory.json"), ja: () => import("./ja/directory.json") },
  dialer: { en: () => import("./en/dialer.json"), ja: () => import("./ja/dialer.json") },
  automation: { en: () => import("./en/automation.json"), ja: () => import("./ja/automation.json") },
  bots: { en: () => import("./en/bots.json"), ja: () => import("./ja/bots.json") },
  canned: { en: () => import("./en/canned.json"), ja: () => import("./ja/canned.json") },
  chat: { en: () => import("./en/chat.json"), ja: () => import("./ja/chat.json") },
  cobrowse: { en: () => import("./en/cobrowse.json"), ja: () => import("./ja/cobrowse.json") },
  conditions: { en: () => import("./en/conditions.json"), ja: () => import("./ja/conditions.json") },
  contactImport: { en: () => import("./en/contactImport.json"), ja: () => import("./ja/contactImport.json") },
  demoCluster: { en: () => import("./en/demoCluster.json"), ja: () => import("./ja/demoCluster.json") },
  email: { en: () => import("./en/email.json"), ja: () => import("./ja/email.json") },
  explanation: { en: () => import("./en/explanation.json"), ja: () => import("./ja/explanation.json") },
  finder: { en: () => import("./en/finder.json"), ja: () => import("./ja/finder.json") },
  followUp: { en: () => import("./en/followUp.json"), ja: () => import("./ja/followUp.json") },
  interactive: { en: () => import("./en/interactive.json"), ja: () => import("./ja/interactive.json") },
  ivr: { en: () => import("./en/ivr.json"), ja: () => import("./ja/ivr.json") },
  phoneLines: { en: () => import("./en/phoneLines.json"), ja: () => import("./ja/phoneLines.json") },
  settings: { en: () => import("./en/settings.json"), ja: () => import("./ja/settings.json") },
  schema: { en: () => import("./en/schema.json"), ja: () => import("./ja/schema.json") },
  resources: { en: () => import("./en/resources.json"), ja: () => import("./ja/resources.json") },
  slas: { en: () => import("./en/slas.json"), ja: () => import("./ja/slas.json") },
  softphone: { en: () => import("./en/softphone.json"), ja: () => import("./ja/softphone.json") },
  templates: { en: () => import("./en/templates.json"), ja: () => import("./ja/templates.json") },
  reports: { en: () => import("./en/reports.json"), ja: () => import("./ja/reports.json") },
  insights: { en: () => import("./en/insights.json"), ja: () => import("./ja/insights.json") },
  live: { en: () => import("./en/live.json"), ja: () => import("./ja/live.json") },
  system: { en: () => import("./en/system.json"), ja: () => import("./ja/system.json") },
  audit: { en: () => import("./en/audit.json"), ja: () => import("./ja/audit.json") },
  onboarding: { en: () => import("./en/onboarding.json"), ja: () => import("./ja/onboarding.json") },
  people: { en: () => import("./en/people.json"), ja: () => import("./ja/people.json") },
  privacy: { en: () => import("./en/privacy.json"), ja: () => import("./ja/privacy.json") },
  security: { en: () => import("./en/security.json"), ja: () => import("./ja/security.json") },
  widgets: { en: () => import("./en/widgets.json"), ja: () => import("./ja/widgets.json") },
  policy: { en: () => import("./en/policy.json"), ja: () => import("./ja/policy.json") },
  outbound: { en: () => import("./en/outbound.json"), ja: () => import("./ja/outbound.json") },
  messaging: { en: () => import("./en/messaging.json"), ja: () => import("./ja/messaging.json") },
  mailboxes: { en: () => import("./en/mailboxes.json"), ja: () => import("./ja/mailboxes.json") },
  workforce: { en: () => import("./en/workforce.json"), ja: () => import("./ja/workforce.json") },
  planning: { en: () => import("./en/planning.json"), ja: () => import("./ja/planning.json") },
  shifts: { en: () => import("./en/shifts.json"), ja: () => import("./ja/shifts.json") },
  knowledge: { en: () => import("./en/knowledge.json"), ja: () => import("./ja/knowledge.json") },
  quality: { en: () => import("./en/quality.json"), ja: () => import("./ja/quality.json") },
};
type Lazy = typeof LAZY_CATALOGS;

type Catalog = typeof english & { [Area in keyof Lazy]: Awaited<ReturnType<Lazy[Area]["en"]>>["default"] };
/** The name of a catalog file and a key in it, such as `inbox.view.mine`. */
export type MessageKey = { [Area in keyof Catalog]: `${Area}.${keyof Catalog[Area] & string}` }[keyof Catalog];

const STORAGE_KEY = "kaiwa:language";
const browserLocales = globalThis.navigator?.languages ?? [];
const languageOf = (tag?: string | null) => tag?.split("-")[0] ?? "";

/** The language of the interface. It is fixed until the page reloads. */
export const language: Language =
  [globalThis.localStorage?.getItem(STORAGE_KEY), ...browserLocales]
    .map(languageOf)
    .find((code): code is Language => Object.hasOwn(LANGUAGES, code)) ?? "en";

/** The locale for dates and numbers. It keeps the browser's region, such as `en-GB`. */
export const locale: string =
  browserLocales.find((tag) => languageOf(tag) === language && /^[a-z]{2}-[A-Z]{2}$/.test(tag)) ?? language;

/** The source of each message. A build replaces those that have arguments with their syntax tree. */
const messages = new Map<string, ConstructorParameters<typeof IntlMessageFormat>[0]>();
const formats = new Map<string, IntlMessageFormat>();

function addMessages(area: string, entries: Record<string, string>): void {
  for (const [key, message] of Object.entries(entries)) messages.set(`${area}.${key}`, message);
}
function addAreas({ default: areas }: { default: Record<string, Record<string, string>> }): void {
  for (const [area, entries] of Object.entries(areas)) addMessages(area, entries);
}
addAreas(await (language === "ja" ? import("./ja/first") : import("./en/first")));

let deferred: Promise<void> | undefined;

/** Loads the messages that the first load omits. A build inserts a call before each `import()` of the first load. */
export function loadDeferredMessages(): Promise<void> {
  deferred ??= (language === "ja" ? import("./ja") : import("./en")).then(addAreas);
  return deferred;
}

/** Loads one of the `LAZY_CATALOGS`. Await it along with the code that uses its messages. */
export async function loadCatalog(area: keyof Lazy): Promise<void> {
  addMessages(area, (await LAZY_CATALOGS[area][language]()).default);
}

/** Resolves to a module once the catalogs that it uses have loaded too. */
export async function withCatalogs<Module>(module: Promise<Module>, ...areas: (keyof Lazy)[]): Promise<Module> {
  return (await Promise.all([module, ...areas.map(loadCatalog)]))[0];
}

/** Returns whether the catalog has a key that was built at run time, for example from an error code. */
export function isMessageKey(key: string): key is MessageKey {
  return messages.has(key);
}

/** Formats an ICU message. Throws if `values` lacks one of its arguments. */
export function t(key: MessageKey, values?: Record<string, PrimitiveType>): string {
  const message = messages.get(key) ?? key;
  if (typeof message === "string" && !message.includes("{")) return message;
  let format = formats.get(key);
  if (!format) {
    format = new IntlMessageFormat(message, locale, undefined, { ignoreTag: true });
    formats.set(key, format);
  }
  return format.format(values) as string;
}

/** Stores the language for this browser and reloads the page. */
export function setLanguage(next: Language): void {
  localStorage.setItem(STORAGE_KEY, next);
  location.reload();
}
