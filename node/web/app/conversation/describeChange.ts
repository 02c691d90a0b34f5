import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { getNames } from "@/data";
import { t } from "@/i18n";
import { priorityLabel } from "@/ui";

/** Returns what an update did, in a few words, or `undefined` if there are no words for it. */
export function describeChange(update: ConversationUpdate): string | undefined {
  const { agentName, displayName, queueName } = getNames();
  const { status, spam, assignee, team, queue, priority, subject } = update;
  const [added, removed, field] = [update.add_tags?.[0], update.remove_tags?.[0], Object.keys(update.fields ?? {})[0]];
  if (spam) return t("conversation.changed.spam");
  if (status === "snoozed" || status === "pending") return t(`conversation.changed.${status}`);
  if (queue) return t("conversation.changed.queue", { name: queueName(queue) });
  if (team) return t("conversation.changed.team", { name: displayName("team", team) });
  if (team === null) return t("conversation.changed.noTeam");
  if (assignee) return t("conversation.changed.assignee", { name: agentName(assignee) });
  if (assignee === null) return t("conversation.changed.noAssignee");
  if (priority != null) return t("conversation.changed.priority", { name: priorityLabel(priority) });
  if (added) return t("conversation.changed.tag", { name: displayName("tag", added) });
  if (removed) return t("conversation.changed.untag", { name: displayName("tag", removed) });
  if (field) return t("conversation.changed.field", { name: displayName("conversation_field", field) });
  return subject == null ? undefined : t("conversation.changed.subject");
}

/** Returns the confirmation of an update to the conversation with this number. */
export function confirmationOf(number: Conversation["number"], update: ConversationUpdate): string {
  if (update.status === "resolved") return t("conversation.done.resolved", { number });
  const change = describeChange(update);
  return change ? t("conversation.done.changed", { number, change }) : t("conversation.done.updated", { number });
}
