import type { EntryContent, Party, Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { actorName, type useNames } from "@/data";
import { isMessageKey, serverPhrase, serverText, t } from "@/i18n";
import { channelLabel, formatDateTime, humanize, priorityLabel } from "@/ui";
import { isEcho } from "./chat/model";
import { authorOf, hasFailed } from "./rows";
import type { Row } from "./types";

type Names = ReturnType<typeof useNames>;

/** Returns the display name of an author. `customer` is the name of the conversation's customer. */
export function partyName(party: Party, names: Names, customer = ""): string {
  if (party.role === "customer") return customer;
  if (party.role === "external") return party.name;
  if (party.role === "third_party") return party.address;
  if ("agent" in party && party.agent) return names.agentName(party.agent);
  return "api_key" in party && party.api_key ? names.displayName("api_key", party.api_key) : t("conversation.system");
}

/** Returns the name above a message. In a group chat, the customer is the group, and a member is the author. */
export function authorName(
  { entry, details }: Row,
  names: Names,
  { customer, channel }: { customer: string; channel: string },
): string {
  if (isEcho(entry)) return t("conversation.chat.echo", { channel: channelLabel(channel) });
  return details?.member ?? partyName(authorOf(entry) ?? { role: "system" }, names, customer);
}

/** Describes an `undelivered` entry. */
export function describeFailure({ why, unconfirmed }: Schemas["EntryContentUndelivered"]): string {
  const outcome = t(unconfirmed ? "conversation.notConfirmed" : "conversation.notDelivered");
  return why ? `${outcome}: ${serverText(why)}` : outcome;
}

function describeAssignment(name: string, by?: string): string {
  if (!by) return t("conversation.event.assigned", { name });
  return t(by === name ? "conversation.event.by.claimed" : "conversation.event.by.assigned", { name, by });
}

function describeUpdate({ by, change }: Schemas["EntryContentUpdated"], names: Names, actor?: string): string {
  const name = actor ?? partyName(by, names);
  switch (change.field) {
    case "priority":
      return t("conversation.event.priority", { name, value: priorityLabel(change.value) });
    case "team":
      return t(change.value ? "conversation.event.team" : "conversation.event.noTeam", {
        name,
        value: change.value && names.displayName("team", change.value),
      });
    case "subject":
      return t("conversation.event.subject", { name });
    case "spam":
      return t(change.value ? "conversation.event.spam" : "conversation.event.notSpam", { name });
    case "deleted":
      return t(change.value ? "conversation.event.deleted" : "conversation.event.restored", { name });
    case "assignee":
      return change.value
        ? describeAssignment(names.agentName(change.value), name)
        : t("conversation.event.by.noAssignee", { by: name });
    case "snoozed_until_ms":
      return change.value
        ? t("conversation.event.snoozed", { name, time: formatDateTime(change.value) })
        : t(by.role === "system" ? "conversation.event.woke" : "conversation.event.by.woke", { by: name });
    default:
      return t("conversation.event.unknown");
  }
}

/** Returns the name of a rule's or macro's action. */
export function actionLabel(type: string): string {
  const key = `conversation.automation.${type}`;
  return isMessageKey(key) ? t(key) : humanize(type);
}

/** Says why an action was not applied. */
export function describeActionError(action: string, error: Schemas["ActionError"]): string {
  const key = `conversation.automation.error.${error.code}`;
  const reason = isMessageKey(key) ? t(key) : serverPhrase(error.detail);
  return t(`conversation.automation.${hasFailed({ error }) ? "failed" : "skipped"}`, {
    action: actionLabel(action),
    reason,
  });
}

function describeAutomation({ title, is_macro, by, results }: Schemas["EntryContentAutomation"], names: Names): string {
  const label = t(`conversation.automation.${is_macro ? "macro" : "rule"}`, { title, name: partyName(by, names) });
  const outcomes = results.map(({ action, error }) =>
    error ? describeActionError(action, error) : actionLabel(action),
  );
  return t("inbox.filter.chip", { label, value: outcomes.join(", ") });
}

/**
 * Returns one line about an entry that is not a message. `actor` is the entry's `by`.
 * Kinds from a newer server get a generic line.
 */
export function describeEvent(
  content: EntryContent,
  names: Names,
  actor?: TranscriptEntry["by"],
  customer = "",
): string {
  const by = actor ? actorName(actor, names, customer) : undefined;
  const name = "agent" in content && content.agent ? names.agentName(content.agent) : "";
  switch (content.kind) {
    case "joined":
      return describeAssignment(names.member(content.agent)?.name ?? content.name ?? name, by);
    case "took_over":
      return by && by !== name ? describeAssignment(name, by) : t("conversation.event.tookOver", { name });
    case "left":
      return by && (content.reason === "reassigned" || (content.reason === "transferred" && by !== name))
        ? t(by === name ? "conversation.event.by.unassignedSelf" : "conversation.event.by.unassigned", { name, by })
        : t("conversation.event.left", { name, reason: content.reason ?? "" });
    case "moved":
      return t(by ? "conversation.event.by.moved" : "conversation.event.moved", {
        queue: names.queueName(content.queue),
        by: by ?? "",
      });
    case "paused":
    case "resumed":
    case "closed":
    case "reopened":
      if (content.kind === "closed" && content.outcome.includes("abandoned")) return t("conversation.event.abandoned");
      if (content.kind === "closed" && actor?.role === "customer")
        return t("conversation.event.by.ended", { by: customer });
      return by ? t(`conversation.event.by.${content.kind}`, { by }) : t(`conversation.event.${content.kind}`);
    case "participant_joined":
      return t("conversation.event.joined", { name, role: content.as_role });
    case "participant_left":
      return t("conversation.event.participantLeft", { name });
    case "external_participant":
      return t(content.joined ? "conversation.event.joined" : "conversation.event.participantLeft", {
        name: content.name,
        role: "external",
      });
    case "scheduled":
      return t(content.agent ? "conversation.event.scheduledFor" : "conversation.event.scheduled", {
        name,
        time: formatDateTime(content.at_ms),
      });
    case "callback_requested":
      return t("conversation.event.callback", { contact: content.contact });
    case "identified":
      return t("conversation.event.identified");
    case "rated":
      return [t("conversation.event.rated", { rating: content.rating }), content.comment].filter(Boolean).join(": ");
    case "rating_exclusion": {
      const key = content.excluded ? "conversation.event.ratingExcluded" : "conversation.event.ratingIncluded";
      return [t(key, { name: name || t("conversation.system") }), content.reason].filter(Boolean).join(": ");
    }
    case "undelivered":
      return describeFailure(content);
    case "email":
      return t("conversation.from", { address: content.from.address });
    case "download_failed":
      return t("conversation.chat.media.failed", { reason: serverText(content.why) });
    case "redacted":
      return t("conversation.event.redacted");
    case "channel_changed":
      return t("conversation.event.channel", { channel: channelLabel(content.channel) });
    case "sla":
      return t(`conversation.sla.${content.alert}`, {
        policy: names.displayName("sla", content.policy),
        metric: t(`conversation.sla.${content.metric}`),
      });
    case "merged":
      return t(content.direction === "from" ? "conversation.event.mergedFrom" : "conversation.event.mergedInto", {
        number: content.number,
      });
    case "split":
      return t(`conversation.event.split.${content.direction}`, { name: name || t("conversation.system") });
    case "transcript_emailed":
      return t("conversation.event.transcriptEmailed");
    case "customer_changed":
      return t("conversation.event.customerChanged", { name: name || t("conversation.system") });
    case "scheduled_reply":
      return t("conversation.event.replyCanceled", { name: name || t("conversation.system") });
    case "reminder":
      return t(content.canceled ? "conversation.event.reminderCanceled" : "conversation.event.reminder", {
        name,
        time: formatDateTime(content.remind_at_ms),
      });
    case "referenced":
      return t("conversation.event.referenced", { name });
    case "automation":
      return describeAutomation(content, names);
    case "updated":
      return describeUpdate(content, names, by);
    default:
      return t("conversation.event.unknown");
  }
}
