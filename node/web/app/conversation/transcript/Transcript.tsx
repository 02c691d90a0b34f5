import type { Conversation } from "@kaiwa/sdk";
import { ArrowDown, ArrowUp } from "lucide-react";
import { useEffect, useMemo } from "react";
import { customerName, useTranscript, useTyping } from "@/data";
import { t } from "@/i18n";
import { Button, ErrorState, SkeletonMessages } from "@/ui";
import { Entries } from "./Entries";
import { PendingMessage } from "./Message";
import { buildRows, toneOf } from "./rows";
import styles from "./Transcript.module.css";
import { useReadMarker } from "./useReadMarker";
import { useScrollWindow } from "./useScrollWindow";

function Typing({ conversation }: { conversation: Conversation }) {
  const isTyping = useTyping(conversation.conversation).some(({ role }) => role === "customer");
  return <p className={styles.typing}>{isTyping && t("conversation.typing", { name: customerName(conversation) })}</p>;
}

/** A conversation's live history. */
export function Transcript({ conversation }: { conversation: Conversation }) {
  const id = conversation.conversation;
  const { entries, unsent, isLoading, error, retry } = useTranscript(id);
  const rows = useMemo(() => buildRows(entries), [entries]);
  const { ref, start, isAtEnd, hasNew, onScroll, showEarlier, scrollToEnd } = useScrollWindow(rows.length);

  const showUnseen = useReadMarker(ref, conversation, entries, start);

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
          {isLoading && <SkeletonMessages />}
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
      {(!isAtEnd || showUnseen) && (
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
