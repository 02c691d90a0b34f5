import type { Party, TranscriptEntry } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import clsx from "clsx";
import { Ban, BellRing, Check, CheckCheck, CircleAlert, Clock, EyeOff, Lock, Mail } from "lucide-react";
import { type ReactNode, Suspense, use, useState } from "react";
import { errorMessage, useConversation, useNames, useSession } from "@/data";
import { loadCatalog, t, withCatalogs } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import {
  Avatar,
  Button,
  ChannelIcon,
  ErrorBoundary,
  formatDateTime,
  formatTime,
  Identifier,
  SkeletonRows,
  useNow,
  usePrintJob,
} from "@/ui";
import { accessTo } from "../access";
import type { PendingText } from "../outbox/message";
import { discardOutgoing, retryOutgoing, sendMessage } from "../outbox/send";
import { Attachment } from "./Attachment";
import { ChatContent, ChatFooter } from "./chat";
import { excerptOf, isDelayed, isEcho, sentAt } from "./chat/model";
import { MessageEditorSlot } from "./editing";
import { authorName, describeFailure } from "./events";
import styles from "./Message.module.css";
import { MessageBody } from "./MessageBody";
import { anchorOf, isUnsent, type Receipt, type Tone } from "./rows";
import { type TranslationMode, useEntryTranslation } from "./translation";
import type { Row } from "./types";

const EmailCard = lazyPage(
  async () => (await Promise.all([import("./email/EmailCard"), loadCatalog("email")]))[0],
  "EmailCard",
);

const MessageActions = lazyPage(() => import("./MessageActions"), "MessageActions");
const NoteActions = lazyPage(() => import("./NoteActions"), "NoteActions");

export const AudioNote = lazyPage(() => withCatalogs(import("./AudioNote"), "audio"), "AudioNote");

/** How long a reply can wait for its channel before it is marked as delayed. */
const SENDING_MAX_MS = 30_000;
const RECEIPT_ICONS = {
  queued: Clock,
  sent: Check,
  delivered: CheckCheck,
  read: CheckCheck,
  pushed: BellRing,
  emailed: Mail,
  waiting: Clock,
  unreached: CircleAlert,
  unseen: EyeOff,
};

/** A time of day, with the full date on hover. */
export function Time({ at, hasDate }: { at: number; hasDate?: boolean }) {
  return (
    <time dateTime={new Date(at).toISOString()} title={formatDateTime(at)}>
      {hasDate ? formatDateTime(at) : formatTime(at)}
    </time>
  );
}

interface BubbleProps {
  tone: Tone;
  name: string;
  at: number;
  /** Set if the message was sent on another day than the one that it is listed under. */
  hasDate?: boolean;
  /** Identifies a stored message, so that a quote can lead to it. */
  anchor?: string;
  startsGroup: boolean;
  isBot?: boolean;
  /** Replaces the avatar. */
  icon?: ReactNode;
  menu?: ReactNode;
  footer?: ReactNode;
  children: ReactNode;
}

function Bubble({ tone, name, at, hasDate, anchor, startsGroup, isBot, icon, menu, footer, children }: BubbleProps) {
  return (
    <article className={styles.message} data-kind={tone} data-anchor={anchor} aria-label={name}>
      {startsGroup && (
        <div className={styles.byline}>
          {icon ? (
            <span className={clsx(styles.avatar, styles.service)}>{icon}</span>
          ) : (
            <Avatar name={name} size="sm" kind={isBot ? "bot" : "person"} className={styles.avatar} />
          )}
          <strong className="truncate">
            <Identifier>{name}</Identifier>
          </strong>{" "}
          <Time at={at} hasDate={hasDate} />
        </div>
      )}
      <div className={styles.bubble} title={startsGroup ? undefined : formatDateTime(at)}>
        {tone !== "incoming" && tone !== "outgoing" && (
          <p className={styles.private}>
            <Lock size={12} />
            {t(`conversation.private.${tone}`)}
          </p>
        )}
        {children}
        {menu}
      </div>
      {footer}
    </article>
  );
}

function SendingLabel({ since }: { since: number }) {
  return t(useNow(10_000) - since > SENDING_MAX_MS ? "conversation.receipt.delayed" : "conversation.receipt.queued");
}

function ReceiptMark({ receipt, storedAt, address }: { receipt: Receipt; storedAt?: number; address?: string }) {
  const Icon = RECEIPT_ICONS[receipt];
  return (
    <p className={styles.status} data-state={receipt}>
      <Icon size={13} />
      {receipt === "queued" && storedAt ? (
        <SendingLabel since={storedAt} />
      ) : receipt === "emailed" && address ? (
        t("conversation.receipt.emailedTo", { address })
      ) : (
        t(`conversation.receipt.${receipt}`)
      )}
    </p>
  );
}

function Failure({ children }: { children: ReactNode }) {
  return (
    <p className={styles.status} data-state="failed">
      <CircleAlert size={13} />
      {children}
    </p>
  );
}

function Undelivered({ entry: { conversation, content }, reason }: { entry: TranscriptEntry; reason: string }) {
  const session = useSession();
  const current = useConversation(conversation).data;
  const resend = useMutation({
    mutationFn: (body: PendingText["command"]["body"]) => sendMessage({ type: "message", conversation, body }),
  });
  const canResend = current && !current.merged_into && !current.spam && accessTo(current, session).canReply;
  return (
    <>
      <Failure>{resend.error ? errorMessage(resend.error) : reason}</Failure>
      {canResend && content.kind === "message" && "agent" in content.author && !resend.isSuccess && (
        <div className={styles.status}>
          <Button size="sm" isPending={resend.isPending} onPress={() => resend.mutate(content.body)}>
            {t("conversation.sendAgain")}
          </Button>
        </div>
      )}
    </>
  );
}

interface MessageProps {
  row: Row;
  author: Party;
  tone: Tone;
  /** The customer's display name. */
  customer: string;
  channel: string;
  receipt?: Receipt;
  /** Whether a chat reply has left in the email of this or a later reply. */
  isEmailed: boolean;
  /** The mode of the conversation, which the user can override for this message. */
  translates: TranslationMode;
}

/** A stored message, email, note, whisper or file. */
export function Message({
  row,
  author,
  tone,
  customer,
  channel,
  receipt,
  isEmailed,
  translates: inherited,
}: MessageProps) {
  const {
    entry: { content, at_ms },
    email,
  } = row;
  const failure = row.failures?.at(-1);
  const names = useNames();
  const translates = useEntryTranslation(row.entry, inherited);
  const Editor = use(MessageEditorSlot);
  const [isEditing, setEditing] = useState(false);
  const name = authorName(row, names, { customer, channel });
  const isPrinting = usePrintJob(Boolean);
  const emailText = email && "body" in content ? <MessageBody body={content.body} isExternal /> : undefined;
  // A chat reply stays a chat message when an email carries it.
  const isFollowUp = channel === "web_chat" && tone === "outgoing";
  if (email && !isFollowUp)
    return (
      <article className={styles.email} data-kind={tone} data-email={email.of} aria-label={name}>
        <ErrorBoundary fallback={emailText}>
          <Suspense
            fallback={
              isPrinting ? (
                <div aria-busy>
                  <strong>{name}</strong> <Time at={at_ms} />
                  {emailText}
                </div>
              ) : (
                <SkeletonRows count={2} />
              )
            }
          >
            <EmailCard
              {...{ tone, name, translates }}
              row={{ ...row, email }}
              time={<Time at={at_ms} />}
              receipt={receipt && <ReceiptMark receipt={receipt} />}
            />
          </Suspense>
        </ErrorBoundary>
      </article>
    );
  const isBot = author.role === "system" || ("agent" in author && names.member(author.agent)?.bot);
  const footer =
    failure === undefined || isUnsent(row) ? (
      receipt && <ReceiptMark receipt={receipt} storedAt={at_ms} address={email?.to[0]?.address} />
    ) : (
      <Undelivered entry={row.entry} reason={describeFailure(failure)} />
    );
  const plain =
    content.kind === "file" ? (
      <Attachment file={content} plays={content.media_type.startsWith("audio/")} />
    ) : (
      <MessageBody
        body={"body" in content && !row.edits ? content.body : { text: excerptOf(row) }}
        entry={row.entry}
        isExternal={tone === "incoming" || tone === "thirdParty"}
        foldsQuotes={channel === "email" && tone === "incoming"}
        hasMentions={tone === "note"}
        translates={!row.details && translates}
      />
    );
  return (
    <Bubble
      tone={tone}
      name={name}
      at={sentAt(row)}
      hasDate={new Date(sentAt(row)).toDateString() !== new Date(at_ms).toDateString()}
      anchor={anchorOf(row)}
      icon={isEcho(row.entry) && <ChannelIcon channel={channel} size={14} />}
      startsGroup={row.startsGroup}
      isBot={isBot}
      menu={
        <ErrorBoundary fallback={null}>
          <Suspense>
            <MessageActions
              row={row}
              tone={tone}
              translates={translates}
              isEmailed={isEmailed || Boolean(email)}
              onEdit={Editor && (() => setEditing(true))}
            />
          </Suspense>
        </ErrorBoundary>
      }
      footer={
        <>
          {(row.reactions || row.customerReaction || isDelayed(row)) && (
            <ErrorBoundary fallback={null}>
              <Suspense>
                <ChatFooter row={row} customer={customer} />
              </Suspense>
            </ErrorBoundary>
          )}
          {content.kind === "note" && !isUnsent(row) && !isEditing && (
            <ErrorBoundary fallback={null}>
              <Suspense>
                <NoteActions row={row} body={content.body} />
              </Suspense>
            </ErrorBoundary>
          )}
          {footer}
        </>
      }
    >
      {isUnsent(row) ? (
        <p className={styles.deleted}>
          <Ban size={13} />
          {t("conversation.revise.deleted", { tone })}
        </p>
      ) : isEditing && Editor ? (
        <Isolated onError={() => setEditing(false)}>
          <Editor entry={row.entry} tone={tone} onClose={() => setEditing(false)} />
        </Isolated>
      ) : row.details || row.edits || row.isDeleted ? (
        <ErrorBoundary fallback={plain}>
          <Suspense fallback={plain}>
            <ChatContent {...{ row, customer, channel, translates }} />
          </Suspense>
        </ErrorBoundary>
      ) : (
        plain
      )}
      {row.revision && !isUnsent(row) && !isEditing && (
        <p className={styles.edited} title={formatDateTime(row.revision.at_ms)}>
          {t("conversation.revise.edited")}
        </p>
      )}
      {row.transcripts?.map((entry) => (
        <Suspense key={entry.seq}>
          <AudioNote entry={entry} />
        </Suspense>
      ))}
    </Bubble>
  );
}

/** A message of the user's that the server has not stored yet, or has rejected. */
export function PendingMessage({ message, startsGroup }: { message: PendingText; startsGroup: boolean }) {
  const { id, command, state, error } = message;
  const { type, body } = command;
  const footer =
    state !== "failed" ? (
      <ReceiptMark receipt="queued" />
    ) : (
      <>
        <Failure>{t("conversation.notSent", { reason: errorMessage(error) })}</Failure>
        <div className={styles.status}>
          <Button size="sm" variant="ghost" onPress={() => discardOutgoing(id)}>
            {t("conversation.discard")}
          </Button>
          <Button size="sm" onPress={() => retryOutgoing(id)}>
            {t("common.retry")}
          </Button>
        </div>
      </>
    );
  return (
    <Bubble
      tone={type === "message" ? "outgoing" : type}
      name={useSession().name}
      at={message.queuedAt}
      startsGroup={startsGroup}
      footer={footer}
    >
      <MessageBody body={body} />
    </Bubble>
  );
}
