import type { Schemas } from "@kaiwa/sdk";
import { flatten } from "@/conversation/drafts/document";
import {
  type Draft,
  type EmailFields,
  getDrafts,
  hasContent,
  type Mode,
  type StagedFile,
  updateDraft,
} from "@/conversation/drafts/drafts";
import { TEXT_MAX_BYTES } from "@/conversation/drafts/send";
import { send } from "@/conversation/outbox/send";
import type { EmailContent } from "@/conversation/outbox/store";
import { t } from "@/i18n";
import { formatBytes } from "@/ui";
import { serializeDocument } from "../serialize";
import { isAddress, type Recipient } from "./recipients";

/** The server's limit. */
const RECIPIENTS_MAX = 50;

/** What the server proposes for an email. A new email has only a sender. */
export type EmailDefaults = Omit<Schemas["EmailSender"], "channel"> & Partial<Schemas["EmailDraft"]>;
export type Envelope = ReturnType<typeof envelopeOf>;

/** Returns the user's choices, with defaults for the rest. */
export function envelopeOf(mode: Mode, fields: EmailFields = {}, defaults?: EmailDefaults) {
  const action = fields.action ?? (mode === "side" ? "side" : "reply_all");
  const startsSide = action === "side" && fields.inReplyTo === undefined;
  const to: Recipient[] = fields.to ?? defaults?.to ?? [];
  const cc: Recipient[] = fields.cc ?? defaults?.cc ?? [];
  return {
    ...fields,
    action,
    inReplyTo: startsSide ? undefined : (fields.inReplyTo ?? defaults?.in_reply_to ?? undefined),
    to,
    cc,
    bcc: fields.bcc ?? [],
    subject: fields.subject ?? defaults?.subject ?? "",
    signature: fields.signature ?? true,
    // A third party gets the customer's messages only on request.
    quote: action === "forward" || (fields.quote ?? !startsSide),
  };
}

/** Returns the original's files that a forward includes. */
export const forwardedFiles = ({ action, omitted }: Envelope, defaults?: EmailDefaults) =>
  (action === "forward" && defaults?.attachments?.filter(({ file }) => !omitted?.includes(file))) || [];

/** A forward needs no text of its own. */
export const isSendable = (draft: Draft) => hasContent(draft) || draft.email?.action === "forward";

function filesOf({ doc = {}, files = [] }: Draft): StagedFile[] {
  const images = flatten(doc).flatMap(({ type, attrs }) => (type === "image" ? (attrs as StagedFile) : []));
  return [...new Map([...files, ...images].map((file) => [file.id, { ...file }])).values()];
}

function findProblem(draft: Draft, email: Envelope, defaults: EmailDefaults): string | undefined {
  const recipients = [...email.to, ...email.cc, ...email.bcc];
  const invalid = recipients.find(({ address }) => !isAddress(address));
  const bytes = [...filesOf(draft), ...forwardedFiles(email, defaults)].reduce((sum, file) => sum + file.bytes, 0);
  if (invalid) return t("composer.email.invalid", { address: invalid.address });
  if (!email.to.length) return t("composer.email.noRecipient");
  if (recipients.length > RECIPIENTS_MAX) return t("composer.email.tooMany", { limit: RECIPIENTS_MAX });
  if (!email.subject.trim() && defaults.subject === undefined) return t("composer.email.noSubject");
  if (bytes > defaults.attachments_max_bytes)
    return t("composer.email.tooLarge", { limit: formatBytes(defaults.attachments_max_bytes) });
  return undefined;
}

/**
 * Moves a draft to the outbox, and returns whether it did. An invalid draft stays, with the reason in its `error`.
 * `destination` returns the email's conversation, or the request that starts one.
 */
export function submitEmail(
  id: string,
  mode: Mode,
  defaults: EmailDefaults,
  destination: (email: Envelope) => Pick<EmailContent, "conversation" | "start" | "sendAt">,
): boolean {
  const { next, ...draft } = getDrafts(id)[mode] ?? {};
  if (!isSendable(draft)) return false;
  const email = { ...envelopeOf(mode, draft.email, defaults), account: defaults.account };
  const body = serializeDocument(draft.doc);
  const error =
    new Blob([body.text]).size > TEXT_MAX_BYTES ? t("composer.tooLong") : findProblem(draft, email, defaults);
  updateDraft(id, mode, (current) => (error ? { ...current, error } : (next ?? {})));
  if (error) return false;
  const { action, to, cc, bcc, quote, signature } = email;
  void send({
    kind: "email",
    ...destination(email),
    mode,
    draft: { ...draft, email },
    files: filesOf(draft),
    request: {
      mode: action === "reply_all" ? "reply" : action,
      // The quote must be the previewed one. An email that has arrived since may not be meant for these recipients.
      in_reply_to: email.inReplyTo ?? defaults.in_reply_to,
      account: mode === "side" ? email.account : undefined,
      to,
      cc,
      bcc,
      subject: email.subject.trim() || undefined,
      body,
      attachments: forwardedFiles(email, defaults).map(({ file }) => file),
      quote,
      signature,
    },
  });
  return true;
}
