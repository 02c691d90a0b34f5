// One tab at a time sends an item, under a Web Lock, and another takes over when that tab closes. All attempts share one
// idempotency key, so the item has its effect once. What cannot be sent becomes a draft again, or is listed as failed.

import { ApiError, after, type Conversation, type ConversationUpdate, every, randomId, sleep } from "@kaiwa/sdk";
import { addNotice, reportNotSent } from "@/agent/notices";
import { api, customerName, errorMessage, getConversation, serverNow, unwrap, useConnectionState } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { confirmationOf } from "../describeChange";
import { NEW_EMAIL, useNewConversationOpen } from "../drafts/compose";
import { joinDrafts, setMode, updateDraft } from "../drafts/drafts";
import { dropRecipient } from "../drafts/dropRecipient";
import { deleteFiles } from "../drafts/files";
import { focusComposer } from "../drafts/focus";
import { NOTICEABLE_MS } from "../drafts/pending";
import { isShown, showConversation } from "../show";
import { seenUntil } from "../unseen";
import { attemptEmail, flushEmail, recipientsOf, revokedRecipients, UNDO_MS } from "./email";
import { attemptMessage } from "./message";
import { isTemporary } from "./steps";
import {
  changeOutgoing,
  deleteOutgoing,
  type EmailContent,
  type MessageCommand,
  type MessageContent,
  type Outgoing,
  type OutgoingEmail,
  type OutgoingMessage,
  type OutgoingUpdate,
  outboxKey,
  outgoingIn,
  type Progress,
  readOutgoing,
  type UpdateContent,
  until,
  useOutbox,
  withdrawn,
  writeOutgoing,
} from "./store";
import { attemptUpdate, type Change, refusal } from "./update";

const RETRY_MS = 3000;
/** A change to `localStorage` reaches other tabs within this time, but possibly after a lock does. */
const STORAGE_LAG_MS = 1000;

/** The items that this tab is sending, or waiting to take over. */
const watched = new Set<number>();
/** The items that this tab is sending. */
const owned = new Set<number>();
/** The callers of `sendUpdate` that are still waiting. They report the result instead of the outbox. */
const callers = new Map<number, { resolve(change?: Change): void; reject(error: unknown): void }>();

const isConnected = () => useConnectionState.getState().status === "connected";

/** Follows the connection a moment late, because a closing page disconnects before its emails are flushed. */
let wasConnected = isConnected();
useConnectionState.subscribe(() =>
  setTimeout(() => {
    wasConnected = isConnected();
  }),
);

/** Returns whether an item must wait for an earlier one. A note need not wait out an email's delay. */
function isBlocked(item: Outgoing): boolean {
  const follows = ({ kind }: Outgoing) =>
    item.kind === "update" || kind === item.kind || (kind === "update" && item.mode === "reply");
  return outgoingIn(item.conversation, "sending").some((other) => other.queuedAt < item.queuedAt && follows(other));
}

/** Turns an item back into a draft. The changes of status that waited for it fail if it has, and are otherwise dropped. */
function restoreDraft(item: OutgoingMessage | OutgoingEmail, error?: string, isRefused = false): void {
  const { conversation = NEW_EMAIL, mode, draft = {}, files } = item;
  withdrawn.emit(item);
  for (const other of outgoingIn(conversation, "sending")) {
    if (other.kind !== "update" || other.queuedAt < item.queuedAt) continue;
    if (error) fail(other, refusal("unsent_message", other));
    else deleteOutgoing(other.id);
  }
  if (item.kind === "email") {
    // The next attempt uploads the files again. Unless the request was refused, they may belong to a sent email.
    for (const { uploaded: file } of item.posted && !isRefused ? [] : files) {
      if (file) unwrap(api.DELETE("/v1/files/{file}", { params: { path: { file } } })).catch(console.warn);
    }
    const restored = { ...draft, error, sendAt: item.sendAt };
    updateDraft(conversation, mode, (newer) => joinDrafts(restored, newer, { isEmail: true }));
  } else {
    void deleteFiles({ files: files.filter(({ uploaded }) => uploaded) });
    // A file keeps the path of its upload, which may have posted it.
    const unsent = files.filter(({ uploaded }) => !uploaded);
    updateDraft(conversation, mode, (newer) => joinDrafts({ ...draft, files: unsent }, newer));
  }
  deleteOutgoing(item.id);
}

function notify({ id, conversation }: Outgoing, title: string, detail?: string): void {
  const at_ms = serverNow();
  addNotice({ id: `unsent:${id}:${at_ms}`, kind: "undelivered", at_ms, title, detail, conversation });
}

/** Gives up on an item, and tells the user. `wasPosted` means that an earlier attempt may have succeeded. */
function fail(item: Outgoing, error: unknown, wasPosted = false): void {
  const { code, message, status } = error instanceof ApiError ? error : new ApiError({});
  const keep = () => writeOutgoing({ ...item, state: "failed", isRetrying: false, error: { code, message } });
  if (item.kind === "update") {
    const caller = callers.get(item.id);
    caller?.reject(error);
    if (caller) deleteOutgoing(item.id);
    else {
      keep();
      notify(item, t("conversation.outbox.notChanged", { name: item.shown?.name }), errorMessage(error));
    }
    return;
  }
  const revoked = item.kind === "email" ? revokedRecipients(item, error) : [];
  const refused = revoked.length ? t("composer.email.revoked", { addresses: revoked.join(", ") }) : errorMessage(error);
  const reason = [...new Set([refused, ...(wasPosted ? [t("errors.unconfirmed")] : [])])].join(" ");
  // A draft would be out of reach in a conversation that the user can no longer open.
  const isLost = Boolean(item.conversation) && (status === 404 || code === "unknown_conversation");
  const needsEditor = !isLost && (item.kind === "email" || item.files.some(({ uploaded }) => !uploaded));
  if (needsEditor) restoreDraft(item, reason, !wasPosted && Boolean(status && status >= 400 && status < 500));
  else keep();
  for (const address of revoked) dropRecipient(item.conversation ?? NEW_EMAIL, address);
  if (item.kind === "email" && !item.conversation)
    notify(item, t("composer.email.newFailed", { recipients: recipientsOf(item) }), reason);
  // An open transcript shows its failed messages.
  else if (
    item.conversation &&
    (needsEditor || item.kind === "email" || document.hidden || !isShown(item.conversation))
  )
    reportNotSent(item.conversation, reason);
}

function reportUpdate({ id, update }: OutgoingUpdate, change: Change): void {
  const caller = callers.get(id);
  const { number } = change.after;
  if (caller) caller.resolve(change);
  else toast.success(confirmationOf(number, update));
}

async function attempt(item: Outgoing, signal: AbortSignal): Promise<void> {
  if (item.kind === "update") return attemptUpdate(item, signal, (change) => reportUpdate(item, change));
  await (item.kind === "email" ? attemptEmail(item, signal) : attemptMessage(item, signal));
  void deleteFiles(item.draft ?? {});
}

/** Resolves to whether the server accepted the item. */
async function deliver(id: number, signal: AbortSignal): Promise<boolean> {
  for (let item = readOutgoing(id); item?.state === "sending"; item = readOutgoing(id)) {
    const before = item;
    try {
      await until(useOutbox, () => !isBlocked(before), signal);
      await attempt(before, signal);
      return true;
    } catch (error) {
      const current = readOutgoing(id);
      if (current?.state !== "sending" || signal.aborted) break;
      if (isTemporary(error)) {
        changeOutgoing(current, { isRetrying: true });
        await sleep(RETRY_MS);
      } else {
        fail(current, error, Boolean(before.posted));
      }
    }
  }
  return false;
}

/** Offers Undo until an email leaves. Without a connection, its row and the outbox do so instead. */
function offerUndo(email: OutgoingEmail): void {
  const shown = new AbortController();
  const options = { description: recipientsOf(email), undo: () => undoOutgoing(email.id), until: shown.signal };
  toast(t("composer.email.sending"), options);
  const isUndoable = (all: Outgoing[]) =>
    all.some(({ id, state, posted }) => id === email.id && state === "sending" && !posted);
  void until(useOutbox, (all) => !isUndoable(all)).then(() => shown.abort());
  after(UNDO_MS, () => isConnected() || shown.abort());
}

async function own(id: number): Promise<boolean> {
  const item = readOutgoing(id);
  if (item?.state !== "sending") return false;
  const sending = new AbortController();
  const { signal } = sending;
  const stop = useOutbox.subscribe(() => readOutgoing(id)?.state === "sending" || sending.abort());
  // Nothing is lost with the last tab, but the item would wait for the next one.
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal });
  const flush = () => {
    const email = readOutgoing(id);
    if (email?.kind === "email" && wasConnected && !isBlocked(email)) flushEmail(email);
  };
  addEventListener("pagehide", flush, { signal });
  if (item.kind === "email" && !item.posted && !item.sendAt && isConnected()) offerUndo(item);
  owned.add(id);
  try {
    return await deliver(id, signal);
  } finally {
    owned.delete(id);
    stop();
    sending.abort();
  }
}

async function withLock(id: number, run: () => Promise<boolean>): Promise<boolean> {
  watched.add(id);
  try {
    // Web Locks need a secure context.
    return await (navigator.locks ? navigator.locks.request(outboxKey(id), run) : run());
  } finally {
    watched.delete(id);
  }
}

/** Returns what makes an item the last in the outbox, based on the conversation as it is now. */
function queued(id: number, conversation: Conversation | undefined): Progress {
  const queuedAt = Math.max(Date.now(), (useOutbox.getState().at(-1)?.queuedAt ?? 0) + 1);
  if (!conversation) return { id, queuedAt, state: "sending" };
  const { number, assignee, status } = conversation;
  return { id, queuedAt, state: "sending", shown: { number, assignee, status, name: customerName(conversation) } };
}

function start(item: Outgoing): Promise<boolean> {
  // The lock is requested before other tabs can see the item.
  const result = withLock(item.id, () => Promise.resolve(item.id).then(own));
  writeOutgoing(item);
  return result;
}

/** Sends a message, or an email after the delay for Undo. Resolves to whether the server accepted it. */
export const send = (content: MessageContent | EmailContent) =>
  start({ ...content, ...queued(randomId(), getConversation(content.conversation ?? "")) });

/** Sends a reply, note or whisper that was not written in the composer. */
export function sendMessage(command: MessageCommand): Promise<boolean> {
  const mode = command.type === "message" ? "reply" : command.type;
  return send({ kind: "message", conversation: command.conversation, mode, command, files: [] });
}

/**
 * Resolves, snoozes or marks as pending after the user's own messages, and never hides the customer's. Throws an
 * `ApiError`. Resolves to `undefined` if the server cannot be reached: the outbox then applies the change later.
 */
export function sendUpdate(shown: Conversation, update: ConversationUpdate): Promise<Change | undefined> {
  const { conversation, number } = shown;
  // The user's latest decision replaces an earlier one.
  for (const other of [...outgoingIn(conversation, "sending"), ...outgoingIn(conversation, "failed")]) {
    if (other.kind !== "update" || (other.posted && other.state === "sending")) continue;
    callers.get(other.id)?.resolve();
    deleteOutgoing(other.id);
  }
  const seen = seenUntil.get(conversation) ?? shown.last_seq;
  const content: UpdateContent = { kind: "update", conversation, update, seen };
  const item = { ...content, ...queued(randomId(), getConversation(conversation) ?? shown) };
  const stopHint = after(
    NOTICEABLE_MS,
    () => isConnected() && isBlocked(item) && toast(t("composer.waiting", { number })),
  );
  const stopChecks = every(NOTICEABLE_MS, () => {
    if (isConnected() && !outgoingIn(conversation, "sending").some(({ isRetrying }) => isRetrying)) return;
    toast(t("conversation.outbox.deferred", { number }));
    callers.get(item.id)?.resolve();
  });
  return new Promise<Change | undefined>((resolve, reject) => {
    callers.set(item.id, { resolve, reject });
    // Without a result, the item was dropped together with the message that it waited for.
    void start(item).then(() => reject(refusal("unsent_message", item)));
  }).finally(() => {
    callers.delete(item.id);
    stopHint();
    stopChecks();
  });
}

/** Takes over each item as soon as no other tab is sending it. */
export function resumeOutbox(): void {
  for (const { id, state } of useOutbox.getState()) {
    if (state === "sending" && !watched.has(id)) void withLock(id, () => sleep(STORAGE_LAG_MS).then(() => own(id)));
  }
}

/** Sends a failed message again under the conversation's current assignment, unless the transcript already has it. */
export function retryOutgoing(id: number): void {
  const item = readOutgoing(id);
  if (item?.state !== "failed" || item.kind !== "message") return;
  // The old key would only bring back the refusal, or has expired.
  const posted = item.posted && item.error?.code === "unconfirmed" ? { afterSeq: item.posted.afterSeq } : undefined;
  void start({
    ...item,
    shown: undefined,
    error: undefined,
    posted,
    ...queued(id, getConversation(item.conversation)),
  });
}

/** Removes a failed item. */
export function discardOutgoing(id: number): void {
  const item = readOutgoing(id);
  if (item?.state !== "failed") return;
  deleteOutgoing(id);
  if (item.kind !== "update") void deleteFiles(item.draft ?? {});
}

/** Returns whether an item can still be taken back. */
export const canUndo = (item: Outgoing) =>
  item.state === "sending" && !item.posted && (item.kind === "update" || Boolean(item.draft));

/** Cancels a change of status, or turns an item back into a draft and shows it. Says so if it is too late. */
export function undoOutgoing(id: number): void {
  const item = readOutgoing(id);
  // Another tab may have posted it a moment ago.
  const isDue = item && (item.kind !== "email" || Date.now() > item.queuedAt + UNDO_MS - STORAGE_LAG_MS);
  if (!item || !canUndo(item) || (!owned.has(id) && isDue && isConnected())) {
    toast.error(t(item && item.kind !== "email" ? "conversation.outbox.tooLate" : "composer.email.tooLate"));
  } else if (item.kind === "update") {
    callers.get(id)?.resolve();
    deleteOutgoing(id);
  } else if (!item.conversation) {
    restoreDraft(item);
    useNewConversationOpen.setState(true, true);
  } else {
    restoreDraft(item);
    setMode(item.conversation, item.mode);
    focusComposer(item.conversation);
    showConversation(item.conversation);
  }
}
