// What lets the application start while the node that serves it cannot be reached.

import { readStored, type Schemas, writeStored } from "@kaiwa/sdk";
import { create } from "zustand";
import { credential, nodes } from "./client";
import { onFrame, useConnectionState } from "./connection";

const USER_KEY = "kaiwa:last-user";
/** The access token, for the next page of this tab only. Other nodes accept it, but do not get the cookie. */
const HANDOVER_KEY = "kaiwa:handover";
/** The cache with the copy of the user's conversations. */
export const COPY_CACHE = "kaiwa:copy";
/** No session lasts longer. */
const USER_MAX_AGE_MS = 14 * 86_400_000;
const TOKEN_LIFETIME_MS = 15 * 60_000;

interface LastUser {
  user: Schemas["CurrentSession"];
  nodes: string[];
  /** When a tab was last connected, in Unix milliseconds on this computer's clock. */
  at: number;
}

interface Handover {
  last: LastUser;
  token?: string;
  renewedAt: number;
}

/**
 * Set from a start without the server until the first connection. `copiedAt` is the time of the conversations on screen,
 * and `fallback` the origin of a node that is up.
 */
export const useOfflineStart = create<{ copiedAt?: number; fallback?: string } | undefined>(() => undefined);

let last: LastUser | undefined;
let isForgotten = false;

/** Returns the user whose data may stay on the device after the tab has closed. */
export const readLastUser = () => readStored<LastUser>(USER_KEY, localStorage);

const isSameUser = (a: LastUser["user"], b?: LastUser["user"]) => a.agent === b?.agent && a.tenant === b.tenant;
/** An embedder's token belongs to one tab, and an idle timeout is meant to lock an unattended device. */
const mayStay = (user: LastUser["user"]) => !credential.isEmbedded && !user.has_idle_timeout;

function remember(known = last?.nodes ?? []): void {
  if (isForgotten || !credential.user) return;
  last = { user: { ...credential.user, csrf_token: undefined }, nodes: known, at: Date.now() };
  if (credential.isEmbedded) return;
  if (!mayStay(last.user) || !isSameUser(last.user, readLastUser()?.user)) void clear();
  if (mayStay(last.user)) writeStored(USER_KEY, last, localStorage);
}

async function clear(): Promise<void> {
  localStorage.removeItem(USER_KEY);
  await globalThis.caches?.delete(COPY_CACHE).catch(console.warn);
}

/** Deletes the last user and the copy of their conversations, and stores neither again. Never rejects. */
export async function forgetUser(): Promise<void> {
  isForgotten = true;
  sessionStorage.removeItem(HANDOVER_KEY);
  if (!credential.isEmbedded) await clear();
}

/** Continues as the last user, until the server confirms or ends their session. Returns whether there is one. */
export function resumeLastUser(): boolean {
  const handover = readStored<Handover>(HANDOVER_KEY);
  const isOwn = handover && (!credential.isEmbedded || handover.token === credential.token);
  // A user whose data may not stay on the device lasts only as long as the tab's token.
  const tab = isOwn && Date.now() - handover.renewedAt < TOKEN_LIFETIME_MS && !mayStay(handover.last.user);
  const found = tab ? handover.last : credential.isEmbedded ? undefined : readLastUser();
  if (!found || Date.now() - found.at > USER_MAX_AGE_MS) return false;
  const { token, renewedAt } = (isOwn && isSameUser(found.user, handover.last.user) && handover) || {};
  if (!credential.resume(found.user, token, renewedAt)) return false;
  last = found;
  nodes.learn(found.nodes);
  useOfflineStart.setState({}, true);
  return true;
}

function handOver(): void {
  if (useConnectionState.getState().status === "connected") remember();
  if (!last || isForgotten) return;
  const handover: Handover = { last, token: credential.token, renewedAt: Date.now() - credential.age };
  writeStored(HANDOVER_KEY, handover);
}

addEventListener("pagehide", handOver);
// A phone discards a hidden page without another event.
document.addEventListener("visibilitychange", () => document.hidden && handOver());
credential.renewed.subscribe(() => last && !useOfflineStart.getState() && remember());
onFrame((frame) => {
  if (frame.type !== "welcome") return;
  remember(frame.nodes);
  useOfflineStart.setState(undefined, true);
});
