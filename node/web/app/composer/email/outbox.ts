// Emails wait in `localStorage` from Send until the server has accepted them, so any tab can finish sending them.

import type { Schemas } from "@kaiwa/sdk";
import { create } from "zustand";
import { type Draft, type Mode, type StagedFile, warnNotSaved } from "@/conversation/drafts/drafts";
import { storageKey } from "@/data";

export interface OutgoingEmail {
  /** Also the client instance of its idempotency keys. */
  id: number;
  /** Absent until `start` has created the conversation of a new email. */
  conversation?: string;
  start?: Schemas["StartBody"];
  /** When the server is to send the email, in Unix milliseconds. Absent for at once. */
  sendAt?: number;
  mode: Mode;
  /** What Undo restores. */
  draft: Draft;
  /** The request, without the IDs of `files`. */
  request: Schemas["SendEmailRequest"];
  /** The attachments and inline images, each with its ID on the server once it is uploaded. */
  files: (StagedFile & { uploaded?: string })[];
  /** The end of the delay for Undo, in Unix milliseconds on this computer's clock. */
  dueAt: number;
  /** Set before the request is first made. From then on, the email may have been sent. */
  posted?: { afterSeq: number };
  isRetrying?: boolean;
}

/** The outgoing emails of all tabs, oldest first. */
export const useOutbox = create<OutgoingEmail[]>(() => []);

/** The emails that did not fit in the storage. */
const inMemory = new Map<string, OutgoingEmail>();

export const outboxKey = (id: number | "") => storageKey(`outgoing-email:${id}`);

function read(key: string): OutgoingEmail | undefined {
  try {
    return inMemory.get(key) ?? JSON.parse(localStorage.getItem(key) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

/** Updates `useOutbox` from the storage. */
export function publish(): void {
  const keys = [...Object.keys(localStorage).filter((key) => key.startsWith(outboxKey(""))), ...inMemory.keys()];
  useOutbox.setState(
    keys.flatMap((key) => read(key) ?? []).sort((a, b) => a.dueAt - b.dueAt),
    true,
  );
}

export const readOutgoing = (id: number) => read(outboxKey(id));

export function writeOutgoing(email: OutgoingEmail): void {
  const key = outboxKey(email.id);
  try {
    localStorage.setItem(key, JSON.stringify(email));
    inMemory.delete(key);
  } catch {
    localStorage.removeItem(key);
    inMemory.set(key, email);
    warnNotSaved();
  }
  publish();
}

export function deleteOutgoing(id: number): void {
  localStorage.removeItem(outboxKey(id));
  inMemory.delete(outboxKey(id));
  publish();
}
