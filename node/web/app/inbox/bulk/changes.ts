import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";

type Restorable = Pick<Conversation, "status" | "assignee" | "snoozed_until_ms" | "tags" | "spam" | "quarantine">;

/** Returns the update that undoes a bulk `update` to a conversation, or `undefined` if it changed nothing. */
export function inverseOf(update: ConversationUpdate, before: Restorable, now: number): ConversationUpdate | undefined {
  // Nothing can be put back into quarantine.
  if (before.quarantine && (update.status || update.spam || update.assignee)) return undefined;
  const inverse: ConversationUpdate = {};
  const added = update.add_tags?.filter((tag) => !before.tags?.includes(tag));
  const removed = update.remove_tags?.filter((tag) => before.tags?.includes(tag));
  if (added?.length) inverse.remove_tags = added;
  if (removed?.length) inverse.add_tags = removed;
  if (update.spam != null && update.spam !== Boolean(before.spam)) inverse.spam = !update.spam;

  const assignee = before.assignee ?? null;
  const isReassigned = update.assignee !== undefined && update.assignee !== assignee;
  const status = update.spam ? "resolved" : update.status;
  // Status and assignee are restored together, because a change of either can affect the other.
  if (isReassigned || (status && (status !== before.status || status === "snoozed"))) {
    inverse.status = before.status ?? undefined;
    if (isReassigned || before.status !== "resolved") inverse.assignee = assignee;
    if (before.status === "snoozed") {
      if (before.snoozed_until_ms && before.snoozed_until_ms > now) inverse.snoozed_until_ms = before.snoozed_until_ms;
      else inverse.status = "open";
    }
  }
  return Object.keys(inverse).length > 0 ? inverse : undefined;
}
