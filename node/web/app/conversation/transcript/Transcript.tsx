import type { Conversation } from "@kaiwa/sdk";
import { ArrowDown } from "lucide-react";
import { useEffect, useMemo } from "react";
import { customerName, markRead, useTranscript, useTyping } from "@/data";
import { t } from "@/i18n";
import { Button, ErrorState, SkeletonRows } from "@/ui";
import { Entries } from "./Entries";
import { PendingMessage } from "./Message";
import { buildRows, toneOf } from "./rows";
import styles from "./Transcript.module.css";
import { useScrollWindow } from "./useScrollWindow";

function Typing({ conversation }: { conversation: Conversation }) {
  const isTyping = useTyping(conversation.conversation).some(({ role }) => role === "customer");
  return <p className={styles.typing}>{isTyping && t("conversation.typing", { name: customerName(conversation) })}</p>;
}

/** A conversation's live history. Entries are marked as read while its end is visible in a focused window. */
export function Transcript({ conversation }: { conversation: Conversation }) {
  const { conversation: id, assignee } = conversation;
  const { entries, unsent, isLoading, error, retry } = useTranscript(id);
  const rows = useMemo(() => buildRows(entries), [entries]);
  const { ref, start, isAtEnd, hasNew, onScroll, showEarlier, scrollToEnd } = useScrollWindow(rows.length);

  const lastIncoming = entries.findLast((entry) => toneOf(entry) === "incoming")?.seq;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a mark that was refused can succeed after an assignment.
  useEffect(() => {
    if (!lastIncoming || !isAtEnd) return;
    const mark = () => document.hasFocus() && markRead(id, lastIncoming);
    mark();
    addEventListener("focus", mark);
    return () => removeEventListener("focus", mark);
  }, [id, lastIncoming, isAtEnd, assignee]);

  const sending = unsent.findLast(({ state }) => state === "sending")?.id;
  useEffect(() => {
    if (sending) scrollToEnd();
  }, [sending, scrollToEnd]);

  const last = rows.at(-1)?.entry;
  const endsWithReply = last && toneOf(last) === "outgoing";
  return (
    <div className={styles.transcript}>
      <div
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need to scroll it.
        tabIndex={0}
        ref={ref}
        role="log"
        aria-label={t("conversation.messages")}
        aria-busy={isLoading}
        aria-live={isAtEnd ? "polite" : "off"}
        className={styles.scroller}
        onScroll={onScroll}
      >
        <div className={styles.content}>
          {isLoading && <SkeletonRows count={3} />}
          {error && rows.length === 0 && <ErrorState error={error} onRetry={retry} />}
          {!isLoading && !error && rows.length === 0 && <p className={styles.event}>{t("conversation.noMessages")}</p>}
          {start > 0 && (
            <Button size="sm" variant="ghost" className={styles.earlier} onPress={showEarlier}>
              {t("conversation.earlier")}
            </Button>
          )}
          <Entries conversation={conversation} rows={rows.slice(start)} />
          {unsent.map((message, index) => (
            <PendingMessage
              key={message.id}
              message={message}
              startsGroup={index === 0 && !(endsWithReply && message.type === "message")}
            />
          ))}
        </div>
      </div>
      <Typing conversation={conversation} />
      {!isAtEnd && (
        <Button
          size="sm"
          variant={hasNew ? "primary" : "secondary"}
          icon={ArrowDown}
          className={styles.jump}
          onPress={scrollToEnd}
        >
          {t(hasNew ? "conversation.newMessages" : "conversation.latest")}
        </Button>
      )}
    </div>
  );
}
