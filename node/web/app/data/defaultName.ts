import { humanize, isMessageKey, locale, t } from "@/i18n";

/** The catalog keys of the built-in items of each kind. */
const BUILT_IN: Partial<Record<string, string>> = {
  agent_status: "agent.reason",
  channel: "ui.channel",
  customer_field: "contacts.field",
  role: "people.role",
  widget: "ui.widget",
};

/** A flow or an AI agent is shown as the bot that has its name. */
export const namingKind = (kind: string) => (kind === "flow" || kind === "ai_agent" ? "bot" : kind);

/** Returns what to show for an item that has no display name. */
export function defaultName(kind: string, name: string): string {
  const key = `${BUILT_IN[kind]}.${name.toLowerCase()}`;
  if (isMessageKey(key)) return t(key);
  // Customers see a bot's name as it is, and the audit log has that of a key or a recording.
  if (["bot", "api_key", "ivr_recording"].includes(namingKind(kind))) return name;
  const code = /^lang(?:uage)?[._:-]([a-z]{2,3}(?:-[A-Z]{2})?)$/.exec(name)?.[1];
  if (code) return new Intl.DisplayNames(locale, { type: "language" }).of(code) ?? name;
  // People write tags and shortcuts in lowercase on purpose.
  const isTyped = kind === "tag" || kind === "canned_response";
  const isKey = isTyped ? /^\w+_\w+$/ : /^[a-z][a-z\d_. -]*$|^\w+_\w+$/;
  return isKey.test(name) ? humanize(name) : name;
}
