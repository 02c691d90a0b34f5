// One tab at a time sends an email, under a Web Lock. All attempts share one idempotency key, so it leaves at most
// once. An email that cannot be sent becomes a draft again.

import { ApiError, randomId, type Schemas, sleep } from "@kaiwa/sdk";
import { addNotice, reportNotSent } from "@/agent/notices";
import { NEW_EMAIL, useNewConversationOpen } from "@/conversation/drafts/compose";
import { stagedUrl } from "@/conversation/drafts/document";
import { isWorthKeeping, setMode, updateDraft } from "@/conversation/drafts/drafts";
import { deleteFiles, loadFile, useUploads } from "@/conversation/drafts/files";
import { focusComposer } from "@/conversation/drafts/focus";
import { trackSubmission } from "@/conversation/drafts/pending";
import { prepareReply } from "@/conversation/drafts/send";
import { announceScheduled } from "@/conversation/scheduled/schedule";
import {
  api,
  conversationQuery,
  errorMessage,
  findStored,
  getConversation,
  postOnUnload,
  queryClient,
  refreshLists,
  serverNow,
  unwrap,
  uploadFile,
} from "@/data";
import { t } from "@/i18n";
import { followLink } from "@/navigation/links";
import { toast } from "@/ui";
import { dropRecipient } from "./dropRecipient";
import { deleteOutgoing, type OutgoingEmail, outboxKey, readOutgoing, useOutbox, writeOutgoing } from "./outbox";

const UNDO_MS = 5000;
const RETRY_MS = 3000;
/** A change to `localStorage` reaches other tabs within this time, but possibly after a lock does. */
const STORAGE_LAG_MS = 1000;
/** An older email may be out of date. This must stay below the day for which the server keeps idempotency keys. */
const EXPIRY_MS = 3_600_000;

/** The emails that this tab is sending, or waiting to take over. */
const watched = new Set<number>();
/** The emails that this tab is sending. */
const owned = new Set<number>();

const startKey = (id: number) => ({ "Idempotency-Key": `${id}-1` });
const sendKey = (id: number) => ({ "Idempotency-Key": `${id}-2` });

/** Lists all recipients. */
export const recipientsOf = ({ request: { to, cc = [], bcc = [] } }: OutgoingEmail) =>
  [...to, ...cc, ...bcc].map(({ address }) => address).join(", ");

/** Throws if the email has left the outbox, which ends the attempt. */
function update(id: number, change: Partial<OutgoingEmail>): OutgoingEmail {
  const email = readOutgoing(id);
  if (!email) throw new Error("the email was undone");
  writeOutgoing({ ...email, ...change });
  return { ...email, ...change };
}

function requestOf({ request, files }: OutgoingEmail): Schemas["SendEmailRequest"] {
  let { text } = request.body;
  const attachments = [...(request.attachments ?? [])];
  for (const { id, uploaded = "" } of files) {
    if (text.includes(stagedUrl(id))) text = text.replaceAll(stagedUrl(id), `cid:${uploaded}`);
    else attachments.push(uploaded);
  }
  return { ...request, attachments, body: { ...request.body, text } };
}

function markPosted(id: number, conversation: string): OutgoingEmail {
  return update(id, { posted: readOutgoing(id)?.posted ?? { afterSeq: getConversation(conversation)?.last_seq ?? 0 } });
}

function waitUntilDue({ dueAt }: OutgoingEmail, signal: AbortSignal): Promise<unknown> {
  signal.throwIfAborted();
  const aborted = new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
  return Promise.race([sleep(Math.max(0, Math.min(dueAt - Date.now(), UNDO_MS))), aborted]);
}

async function startConversation(email: OutgoingEmail, signal: AbortSignal): Promise<string> {
  // Undo must not leave an empty conversation behind.
  await waitUntilDue(email, signal);
  const { receipt } = await unwrap(
    api.POST("/v1/conversations", { body: email.start ?? {}, headers: startKey(email.id), signal }),
  );
  if (!receipt.conversation) throw new Error("the receipt names no conversation");
  update(email.id, { conversation: receipt.conversation });
  return receipt.conversation;
}

async function uploadFiles({ id, files }: OutgoingEmail, conversation: string, signal: AbortSignal): Promise<void> {
  for (const staged of files.filter(({ uploaded }) => !uploaded)) {
    const onProgress = (progress?: number) => useUploads.setState({ [staged.id]: { progress } });
    const file = await loadFile(staged.id);
    if (!file) throw new ApiError({ code: "file_lost", detail: staged.name });
    try {
      onProgress(0);
      staged.uploaded = await uploadFile(conversation, file, { staged: true, onProgress, signal });
    } catch (error) {
      if (!(error instanceof ApiError) || isTemporary(error)) throw error;
      throw new ApiError({ code: "file_refused", detail: `${staged.name}: ${errorMessage(error)}` });
    } finally {
      onProgress(undefined);
    }
    update(id, { files });
  }
}

async function attempt(email: OutgoingEmail, signal: AbortSignal): Promise<void> {
  if (Date.now() > email.dueAt + EXPIRY_MS) throw new ApiError({ code: "unconfirmed" });
  const conversation = email.conversation ?? (await startConversation(email, signal));
  if (!email.posted) {
    await queryClient.ensureQueryData(conversationQuery(conversation));
    await prepareReply(conversation);
    await uploadFiles(email, conversation, signal);
    await waitUntilDue(email, signal);
  }
  const body = requestOf(markPosted(email.id, conversation));
  const params = { path: { conversation } };
  const headers = sendKey(email.id);
  if (email.sendAt === undefined) {
    await unwrap(api.POST("/v1/conversations/{conversation}/emails", { params, body, headers }));
    return;
  }
  const { mode, account, epoch, body: text, ...envelope } = body;
  const scheduled = { send_at_ms: email.sendAt, body: text, email: envelope };
  await unwrap(api.POST("/v1/conversations/{conversation}/scheduled-replies", { params, body: scheduled, headers }));
}

/** After a session has ended, sending continues when the user signs in again. */
const isTemporary = (error: unknown) => error instanceof ApiError && (error.isTemporary || error.status === 401);

/** Returns whether the transcript shows that an earlier attempt succeeded. */
async function isStored(email: OutgoingEmail): Promise<boolean> {
  const { conversation, posted, mode } = email;
  const { body } = requestOf(email);
  if (!conversation || !posted || !body.text) return false;
  const type = mode === "reply" ? "message" : "note";
  return findStored({ type, conversation, body, ...posted }).then(Boolean, () => false);
}

function restoreDraft(
  { id, conversation = NEW_EMAIL, mode, draft, files, posted }: OutgoingEmail,
  error?: string,
): void {
  deleteOutgoing(id);
  // The next attempt uploads the files again. Once the request was made, they may belong to a sent email.
  for (const { uploaded: file } of posted ? [] : files) {
    if (file) unwrap(api.DELETE("/v1/files/{file}", { params: { path: { file } } })).catch(console.warn);
  }
  updateDraft(conversation, mode, (newer) => ({ ...draft, error, next: isWorthKeeping(newer) ? newer : undefined }));
}

function fail(email: OutgoingEmail, reason: string): void {
  restoreDraft(email, reason);
  if (email.conversation) {
    reportNotSent(email.conversation, reason);
    return;
  }
  addNotice({
    id: `unsent:${email.id}`,
    kind: "undelivered",
    at_ms: serverNow(),
    title: t("composer.email.newFailed", { recipients: recipientsOf(email) }),
    detail: reason,
  });
}

/** Returns the addresses that the server refused because a colleague has revoked their grant. */
function revokedRecipients({ request }: OutgoingEmail, error: unknown): string[] {
  if (!(error instanceof ApiError && error.code === "grant_revoked")) return [];
  return (["to", "cc"] as const).flatMap((field) =>
    (request[field] ?? [])
      .filter((_, index) => error.errors.some(({ pointer }) => pointer === `/${field}/${index}/address`))
      .map(({ address }) => address),
  );
}

function show(conversation: string): void {
  const reference = getConversation(conversation)?.number ?? conversation;
  if (!location.pathname.endsWith(`/${reference}`)) followLink(`/conversations/${reference}`);
}

function finish({ id, draft, start, conversation, sendAt }: OutgoingEmail): void {
  deleteOutgoing(id);
  void deleteFiles(draft);
  if (sendAt) announceScheduled(sendAt);
  if (!start || !conversation) return;
  refreshLists();
  toast.success(t("composer.email.sent"), { action: { label: t("agent.notice.open"), run: () => show(conversation) } });
}

/** Resolves to whether the server accepted the email. */
async function deliver(id: number, signal: AbortSignal): Promise<boolean> {
  for (let before = readOutgoing(id); before; before = readOutgoing(id)) {
    const error: unknown = await attempt(before, signal).catch((thrown) => thrown);
    const isRepeat = error instanceof ApiError && error.code === "idempotency_key_reused" && readOutgoing(id)?.posted;
    const isSent = !error || isRepeat || (!isTemporary(error) && (await isStored(before)));
    const email = readOutgoing(id);
    if (!email) break;
    if (isSent) {
      finish(email);
      return true;
    }
    if (isTemporary(error)) {
      update(id, { isRetrying: true });
      await sleep(RETRY_MS);
    } else {
      // A refusal says nothing about an earlier attempt whose response was lost.
      const revoked = revokedRecipients(email, error);
      const reason = revoked.length
        ? t("composer.email.revoked", { addresses: revoked.join(", ") })
        : errorMessage(error);
      const reasons = new Set([reason, ...(before.posted ? [t("errors.unconfirmed")] : [])]);
      fail(email, [...reasons].join(" "));
      for (const address of revoked) dropRecipient(email.conversation ?? NEW_EMAIL, address);
    }
  }
  return false;
}

/** Sends an email while the page closes. It stays in the outbox until a page has seen the response. */
function flush(id: number): void {
  const email = readOutgoing(id);
  if (!email?.conversation || email.posted || email.sendAt || email.files.some(({ uploaded }) => !uploaded)) return;
  const body = requestOf(markPosted(id, email.conversation));
  postOnUnload(`/v1/conversations/${email.conversation}/emails`, body, sendKey(id));
}

async function own(id: number): Promise<boolean> {
  const email = readOutgoing(id);
  if (!email) return false;
  const [sending, undoable] = [new AbortController(), new AbortController()];
  const { signal } = sending;
  const stop = useOutbox.subscribe((all) => {
    const current = all.find((one) => one.id === id);
    if (!current || current.posted) undoable.abort();
    if (!current) sending.abort();
  });
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal });
  addEventListener("pagehide", () => flush(id), { signal });
  if (!email.posted && !email.sendAt)
    toast(t("composer.email.sending"), {
      description: recipientsOf(email),
      undo: () => undoEmail(id),
      until: undoable.signal,
    });
  owned.add(id);
  try {
    return await deliver(id, signal);
  } finally {
    owned.delete(id);
    stop();
    sending.abort();
    undoable.abort();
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

/** Makes changes of status wait for the email. */
function track({ conversation, mode }: OutgoingEmail, result: Promise<boolean>): Promise<boolean> {
  if (conversation) trackSubmission({ conversation, mode, result });
  return result;
}

/** Sends an email after the delay for Undo. */
export function sendEmail(content: Omit<OutgoingEmail, "id" | "dueAt">): void {
  // A scheduled email can be canceled until its time.
  const email = { ...content, id: randomId(), dueAt: Date.now() + (content.sendAt ? 0 : UNDO_MS) };
  // The lock is requested before other tabs can see the email.
  const result = withLock(email.id, () => Promise.resolve(email.id).then(own));
  writeOutgoing(email);
  void track(email, result);
}

/** Takes over each outgoing email as soon as no other tab is sending it. */
export function resumeEmails(): void {
  for (const email of useOutbox.getState().filter(({ id }) => !watched.has(id))) {
    void withLock(email.id, async () => {
      await sleep(STORAGE_LAG_MS);
      return Boolean(readOutgoing(email.id)) && track(email, own(email.id));
    });
  }
}

/** Turns an outgoing email back into a draft and shows it, or says that it is too late. */
export function undoEmail(id: number): void {
  const email = readOutgoing(id);
  if (!email || email.posted || (!owned.has(id) && Date.now() > email.dueAt - STORAGE_LAG_MS)) {
    toast.error(t("composer.email.tooLate"));
    return;
  }
  restoreDraft(email);
  if (!email.conversation) {
    useNewConversationOpen.setState(true, true);
    return;
  }
  setMode(email.conversation, email.mode);
  focusComposer(email.conversation);
  show(email.conversation);
}
