import { type Ack, ApiError, type Command, randomId, readStored, type TranscriptEntry, writeStored } from "@kaiwa/sdk";
import { create } from "zustand";
import { getConnection, serverNow } from "./connection";
import { getConversation, partyKey } from "./conversations";
import { getSession, storageKey } from "./user";

/** How long an acknowledged message stands in for its entry, which never arrives if the conversation is not followed. */
const ENTRY_WAIT_MS = 30_000;

export type OutgoingMessage = Extract<Command, { type: "message" | "note" | "whisper" }>;

/** A message that is not in the transcript yet. */
export type UnsentMessage = OutgoingMessage & {
  id: string;
  at_ms: number;
  state: "sending" | "sent" | "failed";
  /** Why it failed. Pass it to `errorMessage`. */
  error?: { code: string; message: string };
  /** The last sequence number that is known to precede the message's entry. */
  afterSeq: number;
};

/** The tab's unsent messages in all conversations, oldest first. They survive a reload. */
export const useUnsent = create<UnsentMessage[]>(() => []);

const confirmUnload = (event: Event) => event.preventDefault();

function change(update: (messages: UnsentMessage[]) => UnsentMessage[]): void {
  const messages = update(useUnsent.getState());
  writeStored(
    storageKey("unsent"),
    messages.filter(({ state }) => state !== "sent"),
  );
  // Closing the tab would lose them.
  if (messages.some(({ state }) => state !== "sent")) addEventListener("beforeunload", confirmUnload);
  else removeEventListener("beforeunload", confirmUnload);
  useUnsent.setState(messages, true);
}

function failed(unsent: UnsentMessage, { code, message }: ApiError): UnsentMessage {
  return { ...unsent, state: "failed", error: { code, message } };
}

function settle(id: string, result: Ack | ApiError): void {
  const settled = useUnsent.getState().find((message) => message.id === id);
  if (!settled) return;
  if (result instanceof ApiError) {
    change((all) => all.map((message) => (message === settled ? failed(message, result) : message)));
    return;
  }
  const seq = result.seq ?? settled.afterSeq + 1;
  change((all) =>
    all.map((message) => {
      if (message === settled) return { ...message, state: "sent", afterSeq: seq - 1 };
      return message.state === "sending" && message.conversation === settled.conversation
        ? { ...message, afterSeq: seq }
        : message;
    }),
  );
  setTimeout(discardMessage, ENTRY_WAIT_MS, id);
}

/** Loads the unsent messages from before a reload. Call it once, when the connection has started. */
export function restoreUnsent(): void {
  const { outbox } = getConnection();
  outbox.settled.subscribe(({ id }, result) => settle(id, result));
  const stored = readStored<UnsentMessage[]>(storageKey("unsent")) ?? [];
  // In a duplicated tab, the commands stay with the original.
  const isOrphan = ({ id, state }: UnsentMessage) =>
    state === "sending" && !outbox.pending.some((pending) => pending.id === id);
  change(() =>
    stored.map((message) => (isOrphan(message) ? failed(message, new ApiError({ code: "unconfirmed" })) : message)),
  );
}

/** Forgets all unsent messages. */
export const dropUnsent = () => change(() => []);

/**
 * Sends a reply, note or whisper exactly once, and resolves to whether the server accepted it. Until then it is listed
 * in `useTranscript().unsent`, where a rejected message stays until it is retried or discarded.
 */
export function sendMessage(message: OutgoingMessage): Promise<boolean> {
  const connection = getConnection();
  const conversation = getConversation(message.conversation);
  // The epoch keeps a delayed reply from arriving after a reassignment. Participants have none.
  const needsEpoch =
    message.type === "message" && conversation?.agent === getSession().agent && conversation.phase === "assigned";
  const id = String(randomId());
  const afterSeq = connection.transcripts.get(message.conversation).entries.at(-1)?.seq ?? conversation?.last_seq ?? 0;
  change((all) => [...all, { ...message, id, at_ms: serverNow(), state: "sending", afterSeq }]);
  return connection.command(needsEpoch ? { epoch: conversation.epoch, ...message } : message, id).then(
    () => true,
    () => false,
  );
}

/** Sends a rejected message again, under the conversation's current assignment. */
export function retryMessage(id: string): void {
  const message = useUnsent.getState().find((unsent) => unsent.id === id);
  if (message?.state !== "failed") return;
  const { type, conversation, body } = message;
  discardMessage(id);
  void sendMessage(
    type === "note" ? { type, conversation, body, mentions: message.mentions } : { type, conversation, body },
  );
}

/** Removes a rejected message. A message that is still being sent cannot be recalled. */
export function discardMessage(id: string): void {
  change((all) => all.filter((message) => message.id !== id || message.state === "sending"));
}

/** Filters out the messages of one conversation whose entries have arrived, which can precede the acknowledgment. */
export function withoutDelivered(messages: UnsentMessage[], entries: TranscriptEntry[]): UnsentMessage[] {
  const inFlight = messages.find(({ state }) => state === "sending");
  const isEntryOf = (message: UnsentMessage, { seq, content }: TranscriptEntry) =>
    seq > message.afterSeq &&
    content.kind === message.type &&
    content.body.text === message.body.text &&
    (content.kind === "message" ? partyKey(content.author) : content.agent) === getSession().agent;
  return messages.filter((message) =>
    message.state === "sent"
      ? (entries.at(-1)?.seq ?? 0) <= message.afterSeq
      : message !== inFlight || !entries.some((entry) => isEntryOf(message, entry)),
  );
}
