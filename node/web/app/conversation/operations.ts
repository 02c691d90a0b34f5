import type { Conversation, ConversationUpdate, Schemas } from "@kaiwa/sdk";
import { ensurePresence } from "@/agent/temporaryStatus";
import { api, command, errorMessage, getConversation, getSession, unwrap, updateConversation } from "@/data";
import { toast } from "@/ui";
import { confirmationOf } from "./describeChange";
import { waitForSends } from "./drafts/pending";
import { finished } from "./finished";
import { inverseOfDetails } from "./inverse";
import { pathOf } from "./queries";
import { missingIn, withRequired } from "./required";
import { affectsReplies, setsAside, warnOfDraft } from "./unseen";

/** Runs an action, and shows its failure as a toast. */
export async function attempt(action: () => unknown): Promise<void> {
  try {
    await action();
  } catch (error) {
    toast.error(errorMessage(error));
  }
}

/** The update that moves a conversation to the trash. A deleted conversation is also spam, which the server implies. */
export const TO_TRASH = { deleted: true, spam: true } as const;

/** Returns the update that brings back a conversation's present status. */
export function statusSnapshot({ status, snoozed_until_ms, spam, deleted }: Conversation): ConversationUpdate {
  return { status, snoozed_until_ms, spam, deleted };
}

/**
 * Applies an update without overtaking the user's messages or hiding the customer's. Returns the states around it: a
 * reply that it waited for may have changed `shown`. Returns nothing if the outbox will apply it later.
 * Throws an `ApiError`.
 */
export async function applyUpdate(shown: Conversation, update: ConversationUpdate) {
  const id = shown.conversation;
  if (setsAside(update)) {
    const change = await (await import("./outbox/send")).sendUpdate(shown, update);
    warnOfDraft(shown);
    if (change && change.after.phase !== "wrap_up") finished.emit(shown);
    return change;
  }
  // Taking a conversation back is a way to retry a failed reply.
  if (affectsReplies(update) && update.assignee !== getSession().agent) await waitForSends(shown);
  const change = { before: getConversation(id) ?? shown, after: await updateConversation(id, update) };
  if (update.spam) finished.emit(shown);
  return change;
}

/** Applies an update, and shows `message` with an Undo button, which first calls `undoRest`. Throws an `ApiError`. */
export async function updateWithUndo(
  shown: Conversation,
  update: ConversationUpdate,
  message = confirmationOf(shown.number, update),
  undoRest?: () => Promise<void>,
): Promise<void> {
  const change = await applyUpdate(shown, update);
  if (!change) return;
  const { before, after } = change;
  const inverse = inverseOfDetails(update, before);
  // Undoing a tag must not also undo a change of status that happened since.
  const moves = ["status", "spam", "assignee", "queue"].some((name) => name in update);
  if (moves) Object.assign(inverse, statusSnapshot(before));
  if (after.assignee !== before.assignee || "assignee" in update) inverse.assignee = before.assignee ?? null;
  if (after.team !== before.team) inverse.team = before.team ?? null;
  if (update.queue) inverse.queue = before.queue;
  // Nothing can be put back into quarantine.
  const canUndo = Object.keys(inverse).length > 0 && !(moves && before.quarantine);
  async function undo() {
    if (undoRest) await undoRest();
    await applyUpdate(after, inverse);
  }
  toast(message, { undo: canUndo ? () => attempt(undo) : undefined });
}

/** Resolves an email or messaging conversation, with Undo. */
export function resolve(conversation: Conversation, disposition?: string): Promise<void> {
  return updateWithUndo(conversation, { status: "resolved", disposition });
}

/** Ends the user's wrap-up, after asking for any required values. */
export async function finishWrapUp(current: Conversation, disposition?: string): Promise<void> {
  const body = { epoch: current.epoch ?? 0, disposition };
  try {
    await command({ type: "finish_wrap_up", conversation: current.conversation, ...body });
  } catch (error) {
    if (!missingIn(error)) throw error;
    // An error frame does not name the fields.
    const request = { params: pathOf(current), body };
    await withRequired(current, () => unwrap(api.POST("/v1/conversations/{conversation}/wrap-up/finish", request)));
  }
  finished.emit(current);
}

/** Joins a conversation as a supervisor, or changes the role. */
export async function supervise({ conversation }: Conversation, role: Schemas["ParticipantRole"]): Promise<void> {
  await ensurePresence("monitoring");
  await command({ type: "join", conversation, role });
}
