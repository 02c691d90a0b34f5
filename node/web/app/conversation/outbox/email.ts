import { ApiError, type Schemas, sleep } from "@kaiwa/sdk";
import { api, getConversation, postOnUnload, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { stagedUrl } from "../drafts/document";
import { announceScheduled } from "../scheduled/schedule";
import { showConversation } from "../show";
import { findStored, isTemporary, prepare, uploadFiles, whenConnected } from "./steps";
import { changeOutgoing, deleteOutgoing, type OutgoingEmail, readOutgoing } from "./store";

export const UNDO_MS = 5000;

const startKey = (id: number) => ({ "Idempotency-Key": `${id}-1` });
const sendKey = (id: number) => ({ "Idempotency-Key": `${id}-2` });

/** Lists all recipients. */
export const recipientsOf = ({ request: { to, cc = [], bcc = [] } }: OutgoingEmail) =>
  [...to, ...cc, ...bcc].map(({ address }) => address).join(", ");

function requestOf({ request, files }: OutgoingEmail): Schemas["SendEmailRequest"] {
  let { text } = request.body;
  const attachments = [...(request.attachments ?? [])];
  for (const { id, uploaded = "" } of files) {
    if (text.includes(stagedUrl(id))) text = text.replaceAll(stagedUrl(id), `cid:${uploaded}`);
    else attachments.push(uploaded);
  }
  return { ...request, attachments, body: { ...request.body, text } };
}

function markPosted(email: OutgoingEmail, conversation: string): OutgoingEmail {
  const posted = readOutgoing(email.id)?.posted ?? { afterSeq: getConversation(conversation)?.last_seq ?? 0 };
  return changeOutgoing(email, { posted });
}

/** Waits out the delay for Undo. A scheduled email has none, because it can be canceled until its time. */
async function waitUntilDue(email: OutgoingEmail, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
  const left = email.sendAt ? 0 : email.queuedAt + UNDO_MS - Date.now();
  await Promise.race([sleep(Math.max(0, Math.min(left, UNDO_MS))), aborted]);
  await whenConnected(email, signal);
}

async function startConversation(email: OutgoingEmail, signal: AbortSignal): Promise<string> {
  // Undo must not leave an empty conversation behind.
  await waitUntilDue(email, signal);
  const { receipt } = await unwrap(
    api.POST("/v1/conversations", { body: email.start ?? {}, headers: startKey(email.id), signal }),
  );
  if (!receipt.conversation) throw new Error("the receipt names no conversation");
  changeOutgoing(email, { conversation: receipt.conversation });
  return receipt.conversation;
}

async function submit(email: OutgoingEmail, signal: AbortSignal): Promise<void> {
  await whenConnected(email, signal);
  const conversation = email.conversation ?? (await startConversation(email, signal));
  if (!email.posted) {
    await prepare(email, conversation);
    await uploadFiles(email, conversation, signal);
    await waitUntilDue(email, signal);
  }
  const body = requestOf(markPosted(email, conversation));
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

/** Returns whether the transcript shows that an earlier attempt succeeded. */
async function isStored(email: OutgoingEmail): Promise<boolean> {
  const { conversation, posted, mode } = email;
  const { body } = requestOf(email);
  if (!conversation || !posted || !body.text) return false;
  const type = mode === "reply" ? "message" : "note";
  return findStored({ type, conversation, body }, posted.afterSeq).then(Boolean, () => false);
}

/** Makes one attempt to send an email, and takes it out of the outbox. Throws an `ApiError`. */
export async function attemptEmail(email: OutgoingEmail, signal: AbortSignal): Promise<void> {
  const { id, start, sendAt } = email;
  await submit(email, signal).catch(async (error) => {
    const isRepeat = error instanceof ApiError && error.code === "idempotency_key_reused" && readOutgoing(id)?.posted;
    if (!isRepeat && (isTemporary(error) || !(await isStored(email)))) throw error;
  });
  const conversation = readOutgoing(id)?.conversation;
  deleteOutgoing(id);
  if (sendAt) announceScheduled(sendAt);
  if (!start || !conversation) return;
  refreshLists();
  const action = { label: t("agent.notice.open"), run: () => showConversation(conversation) };
  toast.success(t("composer.email.sent"), { action });
}

/** Sends an email while the page closes. It stays in the outbox until a page has seen the response. */
export function flushEmail(email: OutgoingEmail): void {
  if (!email.conversation || email.posted || email.sendAt || email.files.some(({ uploaded }) => !uploaded)) return;
  const body = requestOf(markPosted(email, email.conversation));
  postOnUnload(`/v1/conversations/${email.conversation}/emails`, body, sendKey(email.id));
}

/** Returns the addresses that the server refused because a colleague has revoked their grant. */
export function revokedRecipients({ request }: OutgoingEmail, error: unknown): string[] {
  if (!(error instanceof ApiError && error.code === "grant_revoked")) return [];
  return (["to", "cc"] as const).flatMap((field) =>
    (request[field] ?? [])
      .filter((_, index) => error.errors.some(({ pointer }) => pointer === `/${field}/${index}/address`))
      .map(({ address }) => address),
  );
}
