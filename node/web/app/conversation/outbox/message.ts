import { type Ack, ApiError, type TranscriptEntry } from "@kaiwa/sdk";
import { apiFetch, getConnection, getConversation, getSession, repeat } from "@/data";
import { findStored, isEntryOf, isTemporary, prepare, uploadFiles, whenConnected } from "./steps";
import {
  changeOutgoing,
  deleteOutgoing,
  type MessageCommand,
  type Outgoing,
  type OutgoingMessage,
  outboxKey,
  outgoingIn,
  readOutgoing,
  writeOutgoing,
} from "./store";

/** How long an acknowledged message stands in for its entry, which never arrives if the conversation is not followed. */
const ENTRY_WAIT_MS = 30_000;

/** Returns the last sequence number that is known to precede the next message. */
function lastSeq(conversation: string): number {
  const followed = getConnection().transcripts.get(conversation).entries.at(-1)?.seq;
  const sent = outgoingIn(conversation, "sent").map(({ posted }) => (posted?.afterSeq ?? 0) + 1);
  return Math.max(followed ?? getConversation(conversation)?.last_seq ?? 0, ...sent);
}

/** The epoch keeps a delayed reply from arriving after a reassignment. Participants have none. */
function withEpoch(command: MessageCommand): MessageCommand {
  if (command.type !== "message") return command;
  const current = getConversation(command.conversation);
  const isAssignee = current?.agent === getSession().agent && current.phase === "assigned";
  return { ...command, epoch: isAssignee ? current.epoch : undefined };
}

/** Sends a command on the tab's connection, and stores its idempotency key before it leaves. */
async function transmit(item: OutgoingMessage, command: MessageCommand, signal: AbortSignal): Promise<Ack> {
  const connection = getConnection();
  const { outbox } = connection;
  const id = outboxKey(item.id);
  signal.throwIfAborted();
  signal.addEventListener("abort", () => outbox.cancel(id));
  const stop = outbox.numbered.subscribe((pending) => {
    if (pending.id !== id || pending.number === undefined || !readOutgoing(item.id)) return;
    const key = { instance: outbox.instance, number: pending.number };
    writeOutgoing({ ...item, command, posted: { afterSeq: lastSeq(item.conversation), key } });
  });
  return connection.command(command, id).finally(stop);
}

/** Without Web Locks, two tabs may send one message, so its key must not depend on the connection. */
async function post(item: OutgoingMessage, command: MessageCommand): Promise<Pick<Ack, "seq">> {
  changeOutgoing(item, { command, posted: item.posted ?? { afterSeq: lastSeq(item.conversation) } });
  const { type, conversation, ...body } = command;
  const headers = { "content-type": "application/json", "idempotency-key": `${item.id}-${item.queuedAt}` };
  const request = { method: "POST", headers, body: JSON.stringify(body) };
  return (await apiFetch(`/v1/conversations/${conversation}/${type}s`, request)).json();
}

async function submit(item: OutgoingMessage, signal: AbortSignal): Promise<number | null | undefined> {
  const { conversation, command, posted } = item;
  await whenConnected(item, signal);
  if (command && posted?.key) return (await repeat(command, posted.key)).seq;
  const stored = command && posted && (await findStored(command, posted.afterSeq));
  if (stored) return stored;
  if (item.mode === "reply") await prepare(item, conversation);
  if (!command) return undefined;
  // A file that is lost or refused this early keeps back the text that announces it.
  await uploadFiles(item, conversation, signal, { holdsBack: true });
  const current = changeOutgoing(item, {});
  const sent = navigator.locks ? transmit(current, withEpoch(command), signal) : post(current, withEpoch(command));
  return (await sent).seq;
}

/** Makes one attempt to send a reply, note or whisper, and takes it out of the outbox. Throws an `ApiError`. */
export async function attemptMessage(item: OutgoingMessage, signal: AbortSignal): Promise<void> {
  const { id, command, posted } = item;
  const seq = await submit(item, signal).catch(async (error) => {
    // A refusal says nothing about an earlier attempt whose response was lost.
    const mayBeStored = command && posted && error instanceof ApiError && !isTemporary(error);
    const stored = mayBeStored && (await findStored(command, posted.afterSeq).catch(() => undefined));
    if (stored) return stored;
    throw error;
  });
  if (item.files.length) {
    // The text is stored, so neither a retry nor a restored draft may have it again.
    const draft = { files: item.draft?.files, images: item.draft?.images };
    const rest = changeOutgoing(item, { command: undefined, posted: undefined, draft });
    await uploadFiles(rest, item.conversation, signal);
  }
  if (!seq || item.files.length) return deleteOutgoing(id);
  writeOutgoing({ ...item, files: [], draft: undefined, state: "sent", posted: { afterSeq: seq - 1 } });
  setTimeout(deleteOutgoing, ENTRY_WAIT_MS, id);
}

export type PendingText = OutgoingMessage & { command: MessageCommand };

/** Returns the texts among a conversation's items whose entries have not arrived. An entry can precede its acknowledgment. */
export function pendingTexts(items: Outgoing[], entries: TranscriptEntry[]): PendingText[] {
  return items.filter((item): item is PendingText => {
    if (item.kind !== "message" || !item.command) return false;
    const { command, posted, state } = item;
    if (!posted || state === "failed") return true;
    return !entries.some((entry) => entry.seq > posted.afterSeq && (state === "sent" || isEntryOf(command, entry)));
  });
}
