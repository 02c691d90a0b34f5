import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";

export type Described = Pick<Conversation, "tags" | "priority" | "subject" | "fields">;

/** Returns the update that undoes what `update` does to a conversation's tags, priority, subject and fields. */
export function inverseOfDetails(update: ConversationUpdate, before: Described): ConversationUpdate {
  const inverse: ConversationUpdate = {};
  const added = update.add_tags?.filter((tag) => !before.tags?.includes(tag));
  const removed = update.remove_tags?.filter((tag) => before.tags?.includes(tag));
  if (added?.length) inverse.remove_tags = added;
  if (removed?.length) inverse.add_tags = removed;
  if (update.priority != null && update.priority !== before.priority) inverse.priority = before.priority;
  if (update.subject != null && update.subject !== (before.subject ?? "")) inverse.subject = before.subject ?? "";
  for (const [name, value] of Object.entries(update.fields ?? {})) {
    const old = before.fields?.[name] ?? null;
    if (value !== old) inverse.fields = { ...inverse.fields, [name]: old };
  }
  return inverse;
}
