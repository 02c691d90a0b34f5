import { ApiError, type Conversation } from "@kaiwa/sdk";
import { conversationQuery, queryClient, updateConversation } from "@/data";
import { withRequired } from "../required";
import { hasReceived, hasStored, reopenIfUnseen } from "../unseen";
import { fetchConversation, hasChangedHands, isLate, whenConnected } from "./steps";
import { changeOutgoing, deleteOutgoing, hasFailedMessage, type OutgoingUpdate } from "./store";

/** A conversation before and after a change. */
export interface Change {
  before: Conversation;
  after: Conversation;
}

export const refusal = (code: string, { shown }: OutgoingUpdate) => new ApiError({ code, detail: `#${shown?.number}` });

async function submit(item: OutgoingUpdate, signal: AbortSignal): Promise<Change> {
  const { id, conversation, update, seen, shown, posted } = item;
  await whenConnected(item, signal);
  if (!posted && hasFailedMessage(conversation)) throw refusal("unsent_message", item);
  const mayBeStale = isLate(item);
  const before = await (mayBeStale
    ? fetchConversation(conversation)
    : queryClient.ensureQueryData(conversationQuery(conversation)));
  const isSetAside = before.status !== "open" && before.status !== shown?.status;
  if (posted && isSetAside && before.status === update.status) return { before, after: before };
  if (mayBeStale && (isSetAside || hasChangedHands(item, before))) throw refusal("changed_since", item);
  if (hasReceived(conversation, seen) || (mayBeStale && (await hasStored(conversation, seen))))
    throw refusal("unseen_message", item);
  changeOutgoing(item, { posted: { afterSeq: seen } });
  return { before, after: await withRequired(before, () => updateConversation(conversation, update, String(id))) };
}

/**
 * Makes one attempt to change a status, and takes the change out of the outbox. Throws an `ApiError` instead if the
 * customer has written or a colleague has changed the conversation since the user's decision.
 */
export async function attemptUpdate(item: OutgoingUpdate, signal: AbortSignal, onDone: (change: Change) => void) {
  try {
    const change = await submit(item, signal);
    onDone(change);
    // The item stays for this check, so that another tab makes it if this one closes.
    await reopenIfUnseen(change.before, item.seen, change.after.last_seq);
  } catch (error) {
    // Some roles lose access to a conversation by resolving it.
    if (!(item.posted && error instanceof ApiError && [404, 410].includes(error.status ?? 0))) throw error;
  }
  deleteOutgoing(item.id);
}
