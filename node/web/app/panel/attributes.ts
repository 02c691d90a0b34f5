import type { Conversation, Schemas } from "@kaiwa/sdk";
import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui/format";
import table from "./shownAttributes.generated.json";

const RESERVED = Object.entries(table);

const withoutSource = (key: string) => key.replace(/^(staff|token)\./, "");

const isShown = (key: string) =>
  RESERVED.find(([name]) => (name.endsWith("*") ? key.startsWith(name.slice(0, -1)) : key === name))?.[1];

/** Returns whether kaiwa keeps the attribute with this stored name for itself, or shows it in a place of its own. */
export const isTechnical = (key: string): boolean => !(isShown(key) ?? isShown(withoutSource(key)) ?? true);

const IDENTITY =
  /^(name|(first|last|full)_?name|user_?name)$|e_?mail|phone|(^|_)(id|account|customer|member|user|login|verified)(_|$)/;

/** Returns whether an attribute says who the customer is. An agent who believes a false one may disclose an account. */
export const claimsIdentity = (name: string): boolean =>
  IDENTITY.test(name.replace(/([a-z])([A-Z])|[ -]/g, "$1_$2").toLowerCase());

export function attributeLabel(name: string): string {
  const key = `panel.attribute.${name}`;
  return isMessageKey(key) ? t(key) : humanize(name);
}

export interface VisibleAttribute {
  key: string;
  /** The key without its `staff.` or `token.` prefix. */
  name: string;
  value: Schemas["Attribute"];
  verification?: Schemas["Verification"] | null;
}

/** Returns the attributes for an agent to read. A value from several sources appears once, verified if any source is. */
export function visibleAttributes({
  attributes = {},
  attribute_verification,
}: Pick<Conversation, "attributes" | "attribute_verification">): VisibleAttribute[] {
  const distinct = new Map<string, VisibleAttribute>();
  for (const [key, value] of Object.entries(attributes)) {
    const name = withoutSource(key);
    if (isTechnical(key) || value === "") continue;
    // The other values describe a single email, whose card shows them.
    if (name === "automatic" && value !== "no-reply") continue;
    // On an outbound call, this is the caller ID.
    if (name === "dialed" && attributes["token.callee"]) continue;
    const identity = JSON.stringify([name, value]);
    if (!distinct.get(identity)?.verification?.verified)
      distinct.set(identity, { key, name, value, verification: attribute_verification?.[key] });
  }
  return [...distinct.values()];
}

/** Returns whether a value from outside is safe to use as a link. */
export const isWebUrl = (text: string): boolean => /^https?:\/\/\S+$/i.test(text);
