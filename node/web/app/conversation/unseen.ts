// A customer's message wakes a conversation only if it follows the change of status. One that arrives between the
// user's decision and that change would be hidden, so the client looks for it afterward.

import { type Conversation, type ConversationUpdate, checkEntry, type TranscriptEntry } from "@kaiwa/sdk";
import { ApiError, api, getConnection, getConversation, unwrap, updateConversation } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { getDrafts, hasContent } from "./drafts/drafts";
import { waitForSends } from "./drafts/pending";
import { finished } from "./finished";
import { withRequired } from "./required";
import { isInbound, isOriginalEmail } from "./transcript/rows";

/** How long a followed transcript may take to show the user's own change, before the REST API is asked. */
const CATCH_UP_MS = 2000;

/** For each open transcript, the sequence number after which incoming messages are new to the user. */
export const seenUntil = new Map<string, number>();

/** Returns whether an update takes a conversation out of the open views although its customer still matters. */
export const setsAside = ({ status, spam }: ConversationUpdate) => Boolean(status && status !== "open" && !spam);

/** Returns whether an update can end the user's right to reply. */
export const affectsReplies = (update: ConversationUpdate) =>
  setsAside(update) || Boolean(update.spam || update.queue) || update.assignee !== undefined;

const isIncoming = (entry: TranscriptEntry) => isInbound(entry) && !isOriginalEmail(entry);

/** Returns whether the followed transcript has a customer's message after `seen`. */
export function hasReceived(id: string, seen: number): boolean {
  const { entries } = getConnection().transcripts.get(id);
  return entries.some((entry) => entry.seq > seen && isIncoming(entry));
}

/** Resolves to whether a conversation's transcript has the entries up to `seq`, or receives them soon. */
function catchesUp(id: string, seq: number): Promise<boolean> {
  const { transcripts } = getConnection();
  return new Promise((resolve) => {
    const unsubscribe = transcripts.changed.subscribe(check);
    const timer = setTimeout(finish, CATCH_UP_MS, false);
    function finish(isComplete: boolean) {
      unsubscribe();
      clearTimeout(timer);
      resolve(isComplete);
    }
    function check() {
      const { entries, isFollowed } = transcripts.get(id);
      const isComplete = (entries.at(-1)?.seq ?? 0) >= seq;
      if (isComplete || !isFollowed) finish(isComplete);
    }
    check();
  });
}

/** Like `hasReceived`, but asks the server. Throws an `ApiError`. */
export async function hasStored(conversation: string, after: number): Promise<boolean> {
  const params = { path: { conversation }, query: { after } };
  const { entries, next_after } = await unwrap(api.GET("/v1/conversations/{conversation}/entries", { params }));
  return entries.map(checkEntry).some(isIncoming) || (next_after != null && hasStored(conversation, next_after));
}

/**
 * Reopens a conversation that was just set aside, and says so, if it has a message after `seen`. `lastSeq` is its last
 * entry after that change, if it is known. Never rejects.
 */
export async function reopenIfUnseen(
  { conversation, number, assignee }: Conversation,
  seen: number,
  lastSeq?: number,
): Promise<void> {
  let isFound = false;
  try {
    const isComplete = lastSeq !== undefined && (await catchesUp(conversation, lastSeq));
    isFound = hasReceived(conversation, seen) || (!isComplete && (await hasStored(conversation, seen)));
    if (!isFound) return;
    await updateConversation(conversation, { status: "open", ...(assignee && { assignee, if_unassigned: true }) });
    toast.error(t("conversation.unseen.reopened", { number }));
  } catch (error) {
    // Some roles lose access to a conversation by resolving it.
    if (!isFound && error instanceof ApiError && error.status === 404) return;
    toast.error(t(isFound ? "conversation.unseen.found" : "conversation.unseen.unknown", { number }));
  }
}

/** Points out a reply that the user may take for sent, because the conversation has left the open views. */
export function warnOfDraft({ conversation, number }: Conversation): void {
  if (hasContent(getDrafts(conversation).reply)) toast.error(t("conversation.draftNotSent", { number }));
}

/**
 * Runs a macro or command that resolves, snoozes or marks as pending, after the user's own messages. Throws
 * `unsent_message` or `unseen_message` instead of running it, and reverts it later if it has crossed a customer's message.
 */
export async function setAside<T>(shown: Conversation, change: () => Promise<T>): Promise<T> {
  const id = shown.conversation;
  const seen = seenUntil.get(id) ?? shown.last_seq;
  await waitForSends(shown);
  if (hasReceived(id, seen)) throw new ApiError({ code: "unseen_message", detail: `#${shown.number}` });
  const before = getConversation(id) ?? shown;
  const result = await withRequired(shown, change);
  void reopenIfUnseen(before, seen);
  warnOfDraft(shown);
  if (getConversation(id)?.phase !== "wrap_up") finished.emit(shown);
  return result;
}
