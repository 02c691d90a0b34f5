import type { Conversation, Schemas } from "@kaiwa/sdk";
import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui/format";

/** Attributes that kaiwa keeps for itself, or that have their own place on the screen. */
const TECHNICAL = new Set([
  "ai_agent",
  "answer_until_ms",
  "callee",
  "cc",
  "churn_risk",
  "contact_company",
  "external_id",
  "external_status",
  "external_turn",
  "import_version",
  "in_call",
  "ivr_outcome",
  "labelled",
  "mailbox",
  "model_summary",
  "on_hold",
  "recipient",
  "recording",
  "recording_pause_requested",
  "sender_address",
  "sent_to_voicemail",
  "spam",
  "subject",
  "summary",
  "voice_bridge",
]);

export const isTechnical = (name: string): boolean => TECHNICAL.has(name) || name.startsWith("field.");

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
    const name = key.replace(/^(staff|token)\./, "");
    if (isTechnical(name) || value === "") continue;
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
