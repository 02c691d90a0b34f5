import { type Conversation, isMalformed } from "@kaiwa/sdk";
import { ChevronDown, ChevronUp } from "lucide-react";
import { type ComponentProps, Fragment, memo, type ReactNode, Suspense, useMemo, useState } from "react";
import { customerName, useConversation, useNames, useTranscript } from "@/data";
import { t } from "@/i18n";
import { ErrorBoundary, ErrorState, formatDate, formatDay, PrintNote, SkeletonRows, usePrintJob } from "@/ui";
import { useChannelAccounts, useFollowUp } from "../queries";
import { ConversationLink } from "./ConversationLink";
import { ChatEvent } from "./chat";
import { describeEvent } from "./events";
import { AudioNote, Message, Time } from "./Message";
import {
  audioNote,
  authorOf,
  buildRows,
  chatReceipts,
  type Fold,
  foldEvents,
  receiptOf,
  toneOf,
  withoutInternal,
} from "./rows";
import { SplitLink } from "./split";
import styles from "./Transcript.module.css";
import { useConversationTranslation } from "./translation";
import type { Row } from "./types";

/** Only the latest rows are translated, because each one costs a request to the model. */
const TRANSLATED_ROWS = 20;

function MergedConversation({ id, title }: { id: string; title: string }) {
  const source = useConversation(id);
  const { entries, error, isLoading, retry } = useTranscript(id);
  const rows = useMemo(
    () =>
      buildRows(entries).filter(
        ({ entry }) => authorOf(entry) || (entry.content.kind === "merged" && entry.content.direction === "from"),
      ),
    [entries],
  );
  const failure = error ?? source.error;
  return (
    <details open className={styles.merged}>
      <summary>{[title, source.data?.subject].filter(Boolean).join(" · ")}</summary>
      {failure ? <ErrorState compact error={failure} onRetry={retry} /> : isLoading && <SkeletonRows count={1} />}
      {isLoading && <PrintNote>{t("conversation.print.incomplete")}</PrintNote>}
      {source.data && <Entries conversation={source.data} rows={rows} />}
    </details>
  );
}

const BrokenEntry = () => <p className={styles.event}>{t("conversation.brokenEntry")}</p>;

const Day = ({ at, isPrinted }: { at: number; isPrinted: boolean }) => (
  <p className={styles.day}>{(isPrinted ? formatDate : formatDay)(at)}</p>
);

type EntryProps = Row & Omit<ComponentProps<typeof Message>, "row" | "author" | "tone"> & { showsMerged: boolean };

// Rows are rebuilt for each new entry, but their fields keep their identity.
const Entry = memo(function Entry({
  customer,
  channel,
  receipt,
  isEmailed,
  translates,
  showsMerged,
  ...row
}: EntryProps) {
  const names = useNames();
  if (isMalformed(row.entry)) return <BrokenEntry />;
  const { content, at_ms } = row.entry;
  const author = authorOf(row.entry);
  const tone = toneOf(row.entry);
  return author && tone ? (
    <Message {...{ row, author, tone, customer, channel, receipt, isEmailed, translates }} />
  ) : content.kind === "channel_event" ? (
    <Suspense>
      <ChatEvent event={content} customer={customer} time={<Time at={at_ms} />} />
    </Suspense>
  ) : showsMerged && content.kind === "merged" ? (
    <MergedConversation id={content.conversation} title={describeEvent(content, names)} />
  ) : (
    <p className={styles.event} data-failed={row.hasFailedAction || undefined}>
      {content.kind === "note" ? (
        <Suspense>
          <AudioNote entry={row.entry} event={audioNote(row.entry, "event")} />
        </Suspense>
      ) : content.kind === "closed" && row.isSpam ? (
        t("conversation.event.closedAsSpam")
      ) : (
        describeEvent(content, names, row.entry.by, customer)
      )}{" "}
      {content.kind === "split" && <SplitLink split={content} />}
      {content.kind === "referenced" && (
        <ConversationLink number={String(content.number)} hash={`#message-${content.note}`}>
          {`#${content.number}`}
        </ConversationLink>
      )}
      {content.kind === "transcript_emailed" && (
        <a href={`/conversations/${content.other}`}>{t("conversation.event.viewEmail")}</a>
      )}{" "}
      · <Time at={at_ms} />
    </p>
  );
});

/** Several events as one line, which expands to all of them in order. */
function FoldedEvents({ fold: { rows, lead }, elements }: { fold: Fold; elements: Map<Row, ReactNode> }) {
  const [isOpen, setOpen] = useState(false);
  const isExpanded = usePrintJob(Boolean) || isOpen;
  const Icon = isExpanded ? ChevronUp : ChevronDown;
  return (
    <div className={styles.fold} data-expanded={isExpanded || undefined}>
      {rows.map((row) => (
        <div key={row.entry.seq} hidden={!isExpanded && row !== lead}>
          {elements.get(row)}
        </div>
      ))}
      <button type="button" className="no-print" aria-expanded={isExpanded} onClick={() => setOpen(!isOpen)}>
        {isExpanded ? t("conversation.fewerEvents") : t("conversation.foldedEvents", { count: rows.length - 1 })}
        <Icon size={12} />
      </button>
    </div>
  );
}

/** Renders transcript rows. One that fails to render does not affect the others. */
export function Entries({ conversation, rows: all }: { conversation: Conversation; rows: Row[] }) {
  const job = usePrintJob();
  const rows = job && !job.withNotes ? withoutInternal(all) : all;
  const translates = useConversationTranslation(conversation);
  const hasAccount = useChannelAccounts().data?.some(({ channel }) => channel === conversation.channel);
  const usesProvider = Boolean(hasAccount) && conversation.channel !== "web_chat" && conversation.status !== "resolved";
  const switchedAt = rows.findLastIndex(({ entry }) => entry.content.kind === "channel_changed");
  const names = useNames();
  const followUp = useFollowUp(conversation);
  const isByEmail = Boolean(rows.findLast(({ entry }) => authorOf(entry)?.role === "customer")?.email);
  const mayFollow = isByEmail || followUp.isPending || followUp.canReach;
  const receipts =
    conversation.channel === "web_chat"
      ? chatReceipts(rows, {
          cursors: conversation.read,
          isPresent: conversation.customer_present && !isByEmail,
          otherwise: conversation.status === "resolved" ? "unseen" : mayFollow ? "waiting" : "unreached",
          isBot: (agent) => Boolean(names.member(agent)?.bot),
        })
      : rows.map((row, index) => receiptOf(row, conversation.read, usesProvider && index > switchedAt));
  const merges = conversation.merged?.map((id) =>
    rows.findLast(({ entry: { content } }) => content.kind === "merged" && content.conversation === id),
  );
  const customer = customerName(conversation);
  const elements = new Map(
    rows.map((row, index) => [
      row,
      <ErrorBoundary key={row.entry.seq} resetKey={row.entry} fallback={<BrokenEntry />}>
        <Entry
          {...row}
          startsGroup={row.startsGroup || index === 0}
          customer={customer}
          receipt={receipts.lastIndexOf(receipts[index]) === index ? receipts[index] : undefined}
          isEmailed={receipts[index] === "emailed"}
          channel={conversation.channel}
          translates={index >= rows.length - TRANSLATED_ROWS && translates}
          showsMerged={Boolean(merges?.includes(row))}
        />
      </ErrorBoundary>,
    ]),
  );
  return foldEvents(rows).map((fold, index) => {
    const [{ entry, startsDay } = fold.lead] = fold.rows;
    return (
      <Fragment key={entry.seq}>
        {(startsDay || index === 0) && !isMalformed(entry) && (
          <ErrorBoundary resetKey={entry} fallback={false}>
            <Day at={entry.at_ms} isPrinted={Boolean(job)} />
          </ErrorBoundary>
        )}
        {fold.rows.length === 1 ? elements.get(fold.lead) : <FoldedEvents fold={fold} elements={elements} />}
      </Fragment>
    );
  });
}
