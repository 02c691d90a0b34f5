import type { Schemas } from "@kaiwa/sdk";
import { ChevronDown } from "lucide-react";
import { Fragment, type ReactNode, useState } from "react";
import { t } from "@/i18n";
import { formatDateTime } from "@/ui";
import type { EmailRow } from "../types";
import styles from "./Email.module.css";

type Mailbox = Schemas["EmailAddress"];
type Headers = Pick<Schemas["AttachedEmail"], "from" | "reply_to" | "to" | "cc" | "subject" | "date_ms"> &
  Partial<Pick<EmailRow["email"], "bcc" | "authentication" | "message_id" | "omitted">> & {
    attachments: { inline: boolean }[];
  };

const RECIPIENTS = ["to", "cc", "bcc"] as const;
/** The number of recipients per header that the summary names. */
const NAMED = 2;

/** Removes the characters that reorder text, with which a name could pass for another address or file type. */
export const withoutBidi = (text: string) => text.replace(/\p{Bidi_Control}/gu, "");

export const formatMailbox = ({ name, address }: Mailbox) => withoutBidi(name ? `${name} <${address}>` : address);

/** A sender's name and address. The address is never shortened, because the name proves nothing. */
export function Sender({ from, children }: { from: Mailbox; children?: ReactNode }) {
  const { address } = from;
  const name = from.name?.toLowerCase() === address ? undefined : from.name;
  return (
    <p className={styles.sender}>
      <strong className={name ? "truncate" : undefined} dir="auto">
        {withoutBidi(name || address) || t("email.unknownSender")}
      </strong>{" "}
      <span>
        {name && withoutBidi(address)} {children}
      </span>
    </p>
  );
}

function summarize(mailboxes: Mailbox[]): string {
  const names = mailboxes.slice(0, NAMED).map(({ name, address }) => withoutBidi(name || address));
  return names.join(", ") + (mailboxes.length > NAMED ? ` +${mailboxes.length - NAMED}` : "");
}

function Details({ email }: { email: Headers }) {
  const list = (mailboxes: Mailbox[] = []) => mailboxes.map(formatMailbox).join("\n");
  const results = Object.entries(email.authentication ?? {}).flatMap(([method, result]) =>
    result ? `${method.toUpperCase()}: ${result}` : [],
  );
  const fields = [
    ["from", email.from && formatMailbox(email.from)],
    ["replyTo", list(email.reply_to)],
    ...RECIPIENTS.map((field) => [field, list(email[field])] as const),
    ["others", email.omitted?.recipients && t("email.omitted.recipients", { count: email.omitted.recipients })],
    ["subject", email.subject],
    ["date", email.date_ms && formatDateTime(email.date_ms)],
    ["authentication", results.join(", ")],
    ["messageId", email.message_id],
  ] as const;
  return (
    <dl className={styles.details}>
      {fields
        .filter(([, value]) => value)
        .map(([field, value]) => (
          <Fragment key={field}>
            <dt>{t(`email.header.${field}`)}</dt>
            <dd>{value}</dd>
          </Fragment>
        ))}
    </dl>
  );
}

/** A summary of the recipients, which expands to all headers. */
export function Recipients({ email }: { email: Headers }) {
  const [isOpen, setOpen] = useState(false);
  const summary = RECIPIENTS.flatMap((field) =>
    email[field]?.length ? `${t(`email.header.${field}`)}: ${summarize(email[field])}` : [],
  );
  // The files themselves can be far below, after a long signature.
  const count = email.attachments.filter(({ inline }) => !inline).length;
  if (count > 0) summary.push(t("email.fileCount", { count }));
  return (
    <>
      <button type="button" className={styles.recipients} aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {summary.join(" · ") || t("email.details")}
        <ChevronDown size={12} />
      </button>
      {isOpen && <Details email={email} />}
    </>
  );
}
