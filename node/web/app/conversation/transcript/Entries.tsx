import { type Conversation, isMalformed } from "@kaiwa/sdk";
import { type ComponentProps, memo, Suspense, useMemo } from "react";
import { customerName, useConversation, useNames, useTranscript } from "@/data";
import { t } from "@/i18n";
import { ErrorBoundary, ErrorState, formatDay, SkeletonRows } from "@/ui";
import { useChannelAccounts, useForeignLanguage } from "../queries";
import { ChatEvent } from "./chat";
import { describeEvent, hasFailed } from "./events";
import { AudioNote, Message, Time } from "./Message";
import { audioNote, authorOf, buildRows, foldEvents, receiptOf, toneOf } from "./rows";
import styles from "./Transcript.module.css";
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
      {source.data && <Entries conversation={source.data} rows={rows} />}
    </details>
  );
}

const BrokenEntry = () => <p className={styles.event}>{t("conversation.brokenEntry")}</p>;

type EntryProps = Row & Omit<ComponentProps<typeof Message>, "row" | "author" | "tone"> & { showsMerged: boolean };

// Rows are rebuilt for each new entry, but their fields keep their identity.
const Entry = memo(function Entry({ customer, channel, receipt, translates, showsMerged, ...row }: EntryProps) {
  const names = useNames();
  if (isMalformed(row.entry)) return <BrokenEntry />;
  const { content, at_ms } = row.entry;
  const author = authorOf(row.entry);
  const tone = toneOf(row.entry);
  return (
    <>
      {row.startsDay && <p className={styles.day}>{formatDay(at_ms)}</p>}
      {author && tone ? (
        <Message {...{ row, author, tone, customer, channel, receipt, translates }} />
      ) : content.kind === "channel_event" ? (
        <Suspense>
          <ChatEvent event={content} customer={customer} time={<Time at={at_ms} />} />
        </Suspense>
      ) : showsMerged && content.kind === "merged" ? (
        <MergedConversation id={content.conversation} title={describeEvent(content, names)} />
      ) : (
        <p
          className={styles.event}
          data-failed={(content.kind === "automation" && content.results.some(hasFailed)) || undefined}
        >
          {content.kind === "note" ? (
            <Suspense>
              <AudioNote entry={row.entry} event={audioNote(row.entry, "event")} />
            </Suspense>
          ) : (
            describeEvent(content, names)
          )}{" "}
          · <Time at={at_ms} />
        </p>
      )}
    </>
  );
});

/** Renders transcript rows. One that fails to render does not affect the others. */
export function Entries({ conversation, rows }: { conversation: Conversation; rows: Row[] }) {
  const translates = Boolean(useForeignLanguage(conversation));
  const hasAccount = useChannelAccounts().data?.some(({ channel }) => channel === conversation.channel);
  const usesProvider = Boolean(hasAccount) && conversation.channel !== "web_chat" && conversation.status !== "resolved";
  const switchedAt = rows.findLastIndex(({ entry }) => entry.content.kind === "channel_changed");
  const receipts = rows.map((row, index) => receiptOf(row, conversation.read, usesProvider && index > switchedAt));
  const merges = conversation.merged?.map((id) =>
    rows.findLast(({ entry: { content } }) => content.kind === "merged" && content.conversation === id),
  );
  const customer = customerName(conversation);
  const elements = rows.map((row, index) => (
    <ErrorBoundary key={row.entry.seq} resetKey={row.entry} fallback={<BrokenEntry />}>
      <Entry
        {...row}
        startsDay={row.startsDay || index === 0}
        startsGroup={row.startsGroup || index === 0}
        customer={customer}
        receipt={receipts.lastIndexOf(receipts[index]) === index ? receipts[index] : undefined}
        channel={conversation.channel}
        translates={translates && index >= rows.length - TRANSLATED_ROWS}
        showsMerged={Boolean(merges?.includes(row))}
      />
    </ErrorBoundary>
  ));
  return foldEvents(rows).map(([start, end]) =>
    end - start === 1 ? (
      elements[start]
    ) : (
      <details key={rows[start]?.entry.seq} className={styles.event}>
        <summary>{t("conversation.foldedEvents", { count: end - start })}</summary>
        {elements.slice(start, end)}
      </details>
    ),
  );
}
