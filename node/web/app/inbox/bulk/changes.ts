import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { type Described, inverseOfDetails } from "@/conversation/inverse";

type Restorable = Described &
  Pick<Conversation, "status" | "assignee" | "snoozed_until_ms" | "spam" | "deleted" | "quarantine">;

/** Returns the update that undoes a bulk `update` to a conversation, or `undefined` if it changed nothing. */
export function inverseOf(update: ConversationUpdate, before: Restorable, now: number): ConversationUpdate | undefined {
  // Nothing can be put back into quarantine.
  if (before.quarantine && (update.status || update.spam || update.assignee)) return undefined;
  const inverse = inverseOfDetails(update, before);
  const [wasSpam, wasDeleted] = [Boolean(before.spam), Boolean(before.deleted)];
  if (update.spam != null && (update.spam !== wasSpam || Boolean(update.deleted) !== wasDeleted)) {
    inverse.spam = wasSpam;
    if (wasDeleted) inverse.deleted = true;
  }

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
