import type { Conversation } from "@kaiwa/sdk";
import { ArrowDown, ArrowUp } from "lucide-react";
import { Suspense, useEffect, useEffectEvent, useMemo, useState } from "react";
import { flushSync } from "react-dom";
import { useShallow } from "zustand/react/shallow";
import { customerName, keys, refresh, useSession, useTranscript, useTyping } from "@/data";
import { t } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { Button, ErrorBoundary, ErrorState, PAPER_WIDTH_PX, PrintNote, SkeletonMessages, usePrintJob } from "@/ui";
import { pendingTexts } from "../outbox/message";
import { useOutbox } from "../outbox/store";
import { isEcho } from "./chat/model";
import { Entries } from "./Entries";
import { PendingMessage } from "./Message";
import { RevealMessage, useWantedEntry } from "./reveal";
import { anchorOf, authorOf, buildRows, scheduledVersion, toneOf } from "./rows";
import styles from "./Transcript.module.css";
import type { Row } from "./types";
import { useEmailAnchor } from "./useEmailAnchor";
import { useReadMarker } from "./useReadMarker";
import { useScrollWindow } from "./useScrollWindow";

const ScheduledReplies = lazyPage(() => import("../scheduled/ScheduledReplies"), "ScheduledReplies");
const Pinned = lazyPage(() => import("./pins"), "Pinned");

function Typing({ conversation }: { conversation: Conversation }) {
  const isTyping = useTyping(conversation.conversation).some(({ role }) => role === "customer");
  return <p className={styles.typing}>{isTyping && t("conversation.typing", { name: customerName(conversation) })}</p>;
}

/** A conversation's live history. */
export function Transcript({ conversation }: { conversation: Conversation }) {
  const id = conversation.conversation;
  const { entries, isLoading, error, retry } = useTranscript(id);
  const outgoing = useOutbox(useShallow((all) => all.filter((item) => item.conversation === id)));
  const unsent = pendingTexts(outgoing, entries);
  // No frame reports a conversation that was erased while the connection was down.
  const isRefused = Boolean(error);
  useEffect(() => {
    if (isRefused) refresh({ queryKey: keys.conversation(id) });
  }, [id, isRefused]);
  const rows = useMemo(() => buildRows(entries), [entries]);
  const scheduled = useMemo(() => scheduledVersion(entries), [entries]);
  const { ref, start, isAtEnd, hasNew, onScroll, showEarlier, include, scrollToEnd } = useScrollWindow(rows.length);

  const job = usePrintJob();
  const showUnseen = useReadMarker(ref, conversation, entries, start);

  const latest = rows.findLast(({ entry }) => authorOf(entry));
  useEmailAnchor(ref, rows.some(({ email }) => email) ? latest?.entry.seq : undefined);

  // While the user reads the latest email, a button that leads to it would only cover its text.
  const [isOnLatestEmail, setOnLatestEmail] = useState(false);
  function trackScroll() {
    onScroll();
    const card = ref.current?.querySelector(`:scope > div > [data-email="${latest?.entry.seq}"]`);
    setOnLatestEmail(Boolean(card && card.getBoundingClientRect().top < innerHeight / 2));
  }

  // An email is never among the unsent messages.
  const me = useSession().agent;
  const author = latest?.email && authorOf(latest.entry);
  const ownEmail = author && "agent" in author && author.agent === me && latest.entry.seq;
  const sending = unsent.findLast(({ state }) => state === "sending")?.id ?? ownEmail;
  useEffect(() => {
    if (sending) scrollToEnd();
  }, [sending, scrollToEnd]);

  function reveal(row: Row) {
    const index = rows.indexOf(row);
    if (index >= 0 && index < start) flushSync(() => include(index));
    const message = ref.current?.querySelector<HTMLElement>(
      `[data-anchor="${anchorOf(row)}"], :scope > div > [data-email="${row.entry.seq}"]`,
    );
    if (!message) return;
    message.tabIndex = -1;
    message.addEventListener("blur", () => message.removeAttribute("tabindex"), { once: true });
    message.focus({ preventScroll: true });
    message.scrollIntoView({ block: "center" });
  }

  const wantedSeq = useWantedEntry((wanted) => wanted.conversation === id && wanted.seq);
  const revealWanted = useEffectEvent(() => {
    const row = rows.find(({ entry }) => entry.seq === wantedSeq);
    useWantedEntry.setState({}, true);
    if (row) reveal(row);
  });
  useEffect(() => {
    if (!wantedSeq || isLoading) return;
    // An effect cannot render the earlier rows synchronously.
    const timer = setTimeout(revealWanted);
    return () => clearTimeout(timer);
  }, [wantedSeq, isLoading]);

  const last = rows.at(-1)?.entry;
  const endsWithReply = last && toneOf(last) === "outgoing" && !isEcho(last);
  return (
    <div className={styles.transcript}>
      {!job && rows.some(({ isPinned, entry }) => isPinned || entry.content.kind === "reminder") && (
        <ErrorBoundary fallback={null}>
          <Suspense>
            <Pinned conversation={conversation} rows={rows} onReveal={reveal} />
          </Suspense>
        </ErrorBoundary>
      )}
      <div
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need to scroll it.
        tabIndex={0}
        ref={ref}
        role="log"
        aria-label={t("conversation.messages")}
        aria-busy={isLoading}
        aria-live={isAtEnd && !job ? "polite" : "off"}
        className={styles.scroller}
        onScroll={trackScroll}
      >
        <div className={styles.content} style={job ? { width: PAPER_WIDTH_PX } : undefined}>
          {isLoading && <SkeletonMessages />}
          {error && rows.length === 0 && <ErrorState error={error} onRetry={retry} />}
          {!isLoading && !error && rows.length === 0 && <p className={styles.event}>{t("conversation.noMessages")}</p>}
          {start > 0 && !job && (
            <Button size="sm" variant="ghost" className={styles.earlier} onPress={showEarlier}>
              {t("conversation.earlier")}
            </Button>
          )}
          <RevealMessage value={reveal}>
            <Entries conversation={conversation} rows={job ? rows : rows.slice(start)} />
          </RevealMessage>
          {!job?.withNotes && <PrintNote>{t("conversation.print.withoutNotes")}</PrintNote>}
          {!job &&
            unsent.map((message, index) => (
              <PendingMessage
                key={message.id}
                message={message}
                startsGroup={index === 0 && !(endsWithReply && message.mode === "reply")}
              />
            ))}
          {scheduled && !job && (
            <ErrorBoundary>
              <Suspense>
                <ScheduledReplies conversation={conversation} version={scheduled} />
              </Suspense>
            </ErrorBoundary>
          )}
        </div>
      </div>
      <Typing conversation={conversation} />
      {((!isAtEnd && !isOnLatestEmail) || hasNew || showUnseen) && (
        <Button
          size="sm"
          variant={hasNew || showUnseen ? "primary" : "secondary"}
          icon={isAtEnd ? ArrowUp : ArrowDown}
          className={styles.jump}
          onPress={isAtEnd ? showUnseen : scrollToEnd}
        >
          {t(hasNew || showUnseen ? "conversation.newMessages" : "conversation.latest")}
        </Button>
      )}
    </div>
  );
}
