// Unsent messages are in `localStorage`, so they outlast the tab and the session, and all tabs see the same copy.
// Each has its own key, so that tabs cannot overwrite each other's changes.

import { type Command, randomId } from "@kaiwa/sdk";
import { storageKey } from "./user";

export type OutgoingMessage = Extract<Command, { type: "message" | "note" | "whisper" }>;

/** A message that is not in the transcript yet. */
export type UnsentMessage = OutgoingMessage & {
  /** The storage key, and the ID of the command in the outbox. */
  id: string;
  /** The client instance of the only tab that may transmit it. */
  instance: number;
  at_ms: number;
  state: "sending" | "sent" | "failed";
  /** Why it failed. Pass it to `errorMessage`. */
  error?: { code: string; message?: string };
  /** The last sequence number that is known to precede the message's entry. */
  afterSeq: number;
};

/** Acknowledged messages, and those that did not fit in the storage. */
const inMemory = new Map<string, UnsentMessage>();

export const newUnsentId = () => storageKey(`unsent:${randomId()}`);
export const isUnsentId = (id: string) => id.startsWith(storageKey("unsent:"));

/** Returns whether a message would be lost with the page. */
export const isVolatile = ({ id, state }: UnsentMessage) => state !== "sent" && inMemory.has(id);

export function readUnsent(id: string): UnsentMessage | undefined {
  try {
    return inMemory.get(id) ?? JSON.parse(localStorage.getItem(id) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

/** Returns the user's messages from all tabs, oldest first. */
export function listUnsent(): UnsentMessage[] {
  const ids = new Set([...Object.keys(localStorage).filter(isUnsentId), ...inMemory.keys()]);
  return [...ids].flatMap((id) => readUnsent(id) ?? []).sort((a, b) => a.at_ms - b.at_ms);
}

export function writeUnsent(message: UnsentMessage): void {
  if (message.state !== "sent") {
    try {
      localStorage.setItem(message.id, JSON.stringify(message));
      inMemory.delete(message.id);
      return;
    } catch (error) {
      console.warn("an unsent message will not survive a reload", error);
    }
  }
  localStorage.removeItem(message.id);
  inMemory.set(message.id, message);
}

export function deleteUnsent(id: string): void {
  localStorage.removeItem(id);
  inMemory.delete(id);
}

/** Returns whether signing out would delete a message that the server has not accepted. */
export const hasUnsent = () => listUnsent().some(({ state }) => state !== "sent");
