// Whatever the user has sent waits in `localStorage` until the server has it, so it outlasts the tab and the session.
// The keys name the user, and each item has its own, so that tabs cannot overwrite each other's changes.

import {
  type Command,
  type CommandKey,
  type Conversation,
  type ConversationUpdate,
  Emitter,
  type Schemas,
} from "@kaiwa/sdk";
import { replaceEqualDeep } from "@tanstack/react-query";
import { create } from "zustand";
import { storageKey } from "@/data";
import { type Draft, type MessageMode, type Mode, type StagedFile, warnNotSaved } from "../drafts/drafts";

/** `upload` is the path of an upload that has started, and `uploaded` the file's ID once it is complete. */
export type OutgoingFile = StagedFile & { upload?: string; uploaded?: string };

export type MessageCommand = Extract<Command, { type: "message" | "note" | "whisper" }>;

export interface MessageContent {
  kind: "message";
  conversation: string;
  mode: MessageMode;
  /** Absent if only files are left to send. */
  command?: MessageCommand;
  /** They are uploaded before the text is sent, except for their last chunk, and so are posted after it. */
  files: OutgoingFile[];
  /** What Undo restores. */
  draft?: Draft;
}

export interface EmailContent {
  kind: "email";
  /** Absent until `start` has created the conversation of a new email. */
  conversation?: string;
  start?: Schemas["StartBody"];
  /** When the server is to send the email, in Unix milliseconds. Absent for at once. */
  sendAt?: number;
  mode: Mode;
  /** The request, without the IDs of `files`. */
  request: Schemas["SendEmailRequest"];
  /** The attachments and inline images. */
  files: OutgoingFile[];
  draft: Draft;
}

/** A change that resolves, snoozes or marks as pending. */
export interface UpdateContent {
  kind: "update";
  conversation: string;
  update: ConversationUpdate;
  /** The sequence number up to which the user had seen the customer's messages. */
  seen: number;
}

export interface Progress {
  /** Also the start of its idempotency keys. */
  id: number;
  /** When the user sent it, in Unix milliseconds on this computer's clock. */
  queuedAt: number;
  /** The conversation as the user saw it then. */
  shown?: Pick<Conversation, "number" | "assignee" | "status"> & { name: string };
  /** A `sent` message stands in for its entry, in the tab that sent it. */
  state: "sending" | "sent" | "failed";
  isRetrying?: boolean;
  /** Set before the request is first made. From then on, the server may have it, in an entry after `afterSeq`. */
  posted?: { afterSeq: number; key?: CommandKey };
  /** Why it failed. Pass it to `errorMessage`. */
  error?: { code: string; message?: string };
}

export type OutgoingMessage = MessageContent & Progress;
export type OutgoingEmail = EmailContent & Progress;
export type OutgoingUpdate = UpdateContent & Progress;
export type Outgoing = OutgoingMessage | OutgoingEmail | OutgoingUpdate;

/** The items of all of the user's tabs, oldest first. */
export const useOutbox = create<Outgoing[]>(() => []);

/** Emits an item that this tab is about to turn back into a draft. */
export const withdrawn = new Emitter<[Outgoing]>();

/** Sent messages, and the items that did not fit in the storage. */
const inMemory = new Map<string, Outgoing>();

export const outboxKey = (id: number | "") => storageKey(`outbox:${id}`);

function read(key: string): Outgoing | undefined {
  try {
    return inMemory.get(key) ?? JSON.parse(localStorage.getItem(key) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

/** Updates `useOutbox` from the storage. */
export function publish(): void {
  const keys = new Set([
    ...Object.keys(localStorage).filter((key) => key.startsWith(outboxKey(""))),
    ...inMemory.keys(),
  ]);
  const items = [...keys].flatMap((key) => read(key) ?? []).sort((a, b) => a.queuedAt - b.queuedAt);
  useOutbox.setState((old) => replaceEqualDeep(old, items), true);
}

export const readOutgoing = (id: number) => read(outboxKey(id));

export function writeOutgoing(item: Outgoing): void {
  const key = outboxKey(item.id);
  inMemory.set(key, item);
  try {
    if (item.state !== "sent") {
      localStorage.setItem(key, JSON.stringify(item));
      inMemory.delete(key);
    }
  } catch {
    warnNotSaved();
  }
  if (inMemory.has(key)) localStorage.removeItem(key);
  publish();
}

/** Changes the stored copy of an item. Throws if it was undone or has failed, which ends the attempt to send it. */
export function changeOutgoing<Item extends Outgoing>(item: Item, change: Partial<Item> | Partial<Progress>): Item {
  const stored = readOutgoing(item.id);
  if (stored?.state !== "sending") throw new Error("the item is no longer being sent");
  const changed = { ...(stored as Item), ...change };
  writeOutgoing(changed);
  return changed;
}

export function deleteOutgoing(id: number): void {
  localStorage.removeItem(outboxKey(id));
  inMemory.delete(outboxKey(id));
  publish();
}

/** Returns a conversation's items in a state. */
export const outgoingIn = (conversation: string | undefined, state: Progress["state"]) =>
  useOutbox.getState().filter((item) => conversation && item.conversation === conversation && item.state === state);

/** Returns whether a message that the user meant to precede a change of the conversation has failed. */
export const hasFailedMessage = (conversation: string) =>
  outgoingIn(conversation, "failed").some(({ kind }) => kind !== "update");

/** Resolves once a store meets a condition. Rejects if `signal` aborts first. */
export function until<State>(
  store: { getState(): State; subscribe(listener: () => void): () => void },
  isMet: (state: State) => boolean,
  signal?: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = store.subscribe(check);
    signal?.addEventListener("abort", check);
    function check() {
      if (signal?.aborted) reject(signal.reason);
      else if (isMet(store.getState())) resolve();
      else return;
      stop();
      signal?.removeEventListener("abort", check);
    }
    check();
  });
}
