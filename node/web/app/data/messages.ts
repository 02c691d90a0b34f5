import { type Ack, ApiError, activeInstances, checkEntry, type TranscriptEntry, unwrap } from "@kaiwa/sdk";
import { replaceEqualDeep } from "@tanstack/react-query";
import { create } from "zustand";
import { api } from "./client";
import { getConnection, serverNow } from "./connection";
import { getConversation, partyKey } from "./conversations";
import {
  deleteUnsent,
  isUnsentId,
  isVolatile,
  listUnsent,
  newUnsentId,
  type OutgoingMessage,
  readUnsent,
  type UnsentMessage,
  writeUnsent,
} from "./unsent";
import { getSession } from "./user";

/** How long an acknowledged message stands in for its entry, which never arrives if the conversation is not followed. */
const ENTRY_WAIT_MS = 30_000;
const ORPHAN_CHECK_MS = 5000;
/** Without Web Locks, only its age suggests that a message's tab was closed. */
const ORPHAN_AGE_MS = 30_000;
const UNCONFIRMED = { state: "failed", error: { code: "unconfirmed" } } as const;

/** The messages that this tab is sending, and the failed ones of all tabs, oldest first. */
export const useUnsent = create<UnsentMessage[]>(() => []);

/** The instances of closed tabs that were still sending. */
let closedTabs = new Set<number>();

const isOwn = (message?: UnsentMessage) => message?.instance === getConnection().outbox.instance;
const confirmUnload = (event: Event) => event.preventDefault();

function publish(): void {
  const messages = listUnsent().flatMap((message): UnsentMessage[] => {
    if (message.state !== "sending" || isOwn(message)) return [message];
    return closedTabs.has(message.instance) ? [{ ...message, ...UNCONFIRMED }] : [];
  });
  if (messages.some((message) => message.state === "sending" || isVolatile(message)))
    addEventListener("beforeunload", confirmUnload);
  else removeEventListener("beforeunload", confirmUnload);
  useUnsent.setState((old) => replaceEqualDeep(old, messages), true);
}

function save(message: UnsentMessage): void {
  writeUnsent(message);
  publish();
}

function markSent(sent: UnsentMessage, seq: number): void {
  // A later message with the same text must not mistake this entry for its own.
  for (const other of listUnsent()) {
    const isLater = other.instance === sent.instance && other.at_ms > sent.at_ms && other.state !== "sent";
    if (isLater && other.conversation === sent.conversation) writeUnsent({ ...other, afterSeq: seq });
  }
  save({ ...sent, state: "sent", afterSeq: seq - 1 });
  setTimeout(discardMessage, ENTRY_WAIT_MS, sent.id);
}

function settle(id: string, result: Ack | ApiError): void {
  const message = readUnsent(id);
  if (!message || !isOwn(message)) return;
  if (!(result instanceof ApiError)) markSent(message, result.seq ?? message.afterSeq + 1);
  else if (getConnection().status === "closed" || result.code === "session_expired")
    save({ ...message, ...UNCONFIRMED });
  else save({ ...message, state: "failed", error: { code: result.code, message: result.message } });
}

type Sought = Pick<UnsentMessage, "type" | "conversation" | "body" | "afterSeq">;

function isEntryOf(message: Sought, { seq, content }: TranscriptEntry): boolean {
  return (
    seq > message.afterSeq &&
    content.kind === message.type &&
    content.body.text === message.body.text &&
    (content.kind === "message" ? partyKey(content.author) : content.agent) === getSession().agent
  );
}

/** Returns the sequence number of a message that was stored although its acknowledgment was lost. */
export async function findStored(message: Sought): Promise<number | undefined> {
  const path = { conversation: message.conversation };
  let after: number | undefined = message.afterSeq;
  while (after !== undefined) {
    const query: { after: number } = { after };
    const page = await unwrap(api.GET("/v1/conversations/{conversation}/entries", { params: { path, query } }));
    const entry = page.entries.find((one) => isEntryOf(message, checkEntry(one)));
    if (entry) return entry.seq;
    after = page.next_after ?? undefined;
  }
  return undefined;
}

function getFailed(id: string): UnsentMessage | undefined {
  publish();
  return useUnsent.getState().find((message) => message.id === id && message.state === "failed");
}

/** Removes the unconfirmed messages that did arrive. */
async function confirmStored(): Promise<void> {
  for (const { id } of useUnsent.getState()) {
    const message = getFailed(id);
    if (message?.error?.code !== UNCONFIRMED.error.code) continue;
    // After an error, the message stays listed, and a retry checks again.
    const seq = await findStored(message).catch(() => undefined);
    if (seq && getFailed(id)) markSent(message, seq);
  }
}

/** Lists the messages of closed tabs as failed. Returns whether it found another such tab. */
async function findOrphans(): Promise<boolean> {
  const foreign = listUnsent().filter((message) => message.state === "sending" && !isOwn(message));
  const active = foreign.length ? await activeInstances() : undefined;
  const orphans = foreign.filter(({ instance, at_ms }) =>
    active ? !active.has(instance) : serverNow() - at_ms > ORPHAN_AGE_MS,
  );
  const hasNew = orphans.some(({ instance }) => !closedTabs.has(instance));
  closedTabs = new Set(orphans.map(({ instance }) => instance));
  publish();
  return hasNew;
}

/** Stops sending the messages that another tab has retried or discarded, for example before this one was reopened. */
function followOtherTabs(): void {
  const { outbox } = getConnection();
  // Newest first, because canceling a command transmits the next one.
  for (const { id } of outbox.pending.toReversed()) if (isUnsentId(id) && !isOwn(readUnsent(id))) outbox.cancel(id);
  publish();
}

/** Loads the user's unsent messages. Call it once, as soon as the connection has started. */
export function restoreUnsent(): void {
  const { outbox } = getConnection();
  outbox.settled.subscribe(({ id }, result) => isUnsentId(id) && settle(id, result));
  for (const message of listUnsent()) {
    const isQueued = outbox.pending.some(({ id }) => id === message.id);
    if (message.state === "sending" && isOwn(message) && !isQueued) writeUnsent({ ...message, ...UNCONFIRMED });
  }
  followOtherTabs();
  addEventListener("storage", ({ key }) => key && isUnsentId(key) && followOtherTabs());
  addEventListener("pageshow", followOtherTabs);
  void findOrphans().then(confirmStored);
  setInterval(async () => (await findOrphans()) && confirmStored(), ORPHAN_CHECK_MS);
}

/** Returns the fields that make a message the last one that this tab is sending. */
function queued() {
  const at_ms = Math.max(serverNow(), (useUnsent.getState().at(-1)?.at_ms ?? 0) + 1);
  return { state: "sending", instance: getConnection().outbox.instance, at_ms, error: undefined } as const;
}

function transmit(id: string, message: OutgoingMessage): Promise<boolean> {
  const connection = getConnection();
  const conversation = getConversation(message.conversation);
  // The epoch keeps a delayed reply from arriving after a reassignment. Participants have none.
  const needsEpoch =
    message.type === "message" && conversation?.agent === getSession().agent && conversation.phase === "assigned";
  const afterSeq = connection.transcripts.get(message.conversation).entries.at(-1)?.seq ?? conversation?.last_seq ?? 0;
  save({ ...message, ...queued(), id, afterSeq });
  return connection.command(needsEpoch ? { epoch: conversation.epoch, ...message } : message, id).then(
    () => true,
    () => false,
  );
}

/**
 * Sends a reply, note or whisper exactly once, and resolves to whether the server accepted it. Until then it is listed
 * in `useTranscript().unsent`, where a failed message stays until it is retried or discarded, or the user signs out.
 */
export const sendMessage = (message: OutgoingMessage) => transmit(newUnsentId(), message);

/**
 * Sends a failed message again under the conversation's current assignment, unless the transcript already has it.
 * `prepare` runs just before. If it or the check fails, the message stays failed and the error is thrown.
 */
export async function retryMessage(id: string, prepare: () => unknown): Promise<void> {
  const message = getFailed(id);
  if (!message) return;
  save({ ...message, ...queued() }); // At once, so that other tabs stop offering the retry.
  try {
    const seq = await findStored(message);
    if (seq) return markSent(message, seq);
    await prepare();
  } catch (error) {
    if (isOwn(readUnsent(id))) save({ ...message, instance: getConnection().outbox.instance });
    throw error;
  }
  if (!isOwn(readUnsent(id))) return;
  const { type, conversation, body } = message;
  void transmit(
    id,
    type === "note" ? { type, conversation, body, mentions: message.mentions } : { type, conversation, body },
  );
}

/** Removes a failed message. A message that is still being sent cannot be recalled. */
export function discardMessage(id: string): void {
  if (readUnsent(id)?.state === "sent" || getFailed(id)) deleteUnsent(id);
  publish();
}

/** Filters out the messages of one conversation whose entries have arrived, which can precede the acknowledgment. */
export function withoutDelivered(messages: UnsentMessage[], entries: TranscriptEntry[]): UnsentMessage[] {
  const inFlight = messages.find(({ state }) => state === "sending");
  return messages.filter((message) =>
    message.state === "sent"
      ? (entries.at(-1)?.seq ?? 0) <= message.afterSeq
      : message !== inFlight || !entries.some((entry) => isEntryOf(message, entry)),
  );
}
