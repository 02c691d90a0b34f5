import { useQuery } from "@tanstack/react-query";
import { Suspense, useEffect } from "react";
import { closePushed, notifyDesktop } from "@/agent/alerts";
import { conversationQuery, customerName, getConnection, type Offer, serverNow, useCan, useNames } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { Avatar, Button, ErrorBoundary, formatClock, Identifier, Kbd, Skeleton, useNow } from "@/ui";
import styles from "./Offers.module.css";

const OfferProfile = lazyPage(() => import("./OfferProfile"), "OfferProfile");

export const ACCEPT_SHORTCUT = "alt+a";
const URGENT_MS = 5000;

interface OfferCardProps {
  offer: Offer;
  /** Whether the keyboard shortcut accepts this offer. */
  isNext: boolean;
  isAnswering: boolean;
  onAnswer: (accept: boolean) => void;
}

/** An offer or invitation. It can be answered before its details have loaded. */
export function OfferCard({ offer, isNext, isAnswering, onAnswer }: OfferCardProps) {
  // Frames have not kept the preview current if the conversation is offered again.
  const { data: conversation, isFetching } = useQuery({
    ...conversationQuery(offer.conversation),
    refetchOnMount: "always",
  });
  const { agentName, queueName } = useNames();
  const canReadContacts = useCan("contacts:read");
  const known = conversation ?? (offer.kind === "offer" ? offer : undefined);
  const name = conversation ? customerName(conversation) : t("agent.customer");
  const isCall = known?.channel === "voice";
  const reason =
    offer.kind === "offer"
      ? t(isCall ? "agent.offer.call" : "agent.offer.chat", { queue: queueName(offer.queue) })
      : t(offer.role === "consult" ? "agent.offer.consult" : "agent.offer.conference", { agent: agentName(offer.by) });
  const question =
    conversation?.attributes?.["staff.summary"]?.toString() ??
    describePreview(conversation?.preview) ??
    conversation?.subject;

  // This reports a redaction of the question. The transcript needs no second subscription once the offer is accepted.
  useEffect(
    () => (isCall ? undefined : getConnection().transcripts.follow(offer.conversation)),
    [offer.conversation, isCall],
  );

  useEffect(() => {
    if (isFetching) return;
    const notification = notifyDesktop(name, {
      tag: offer.conversation,
      body: [reason, question].filter(Boolean).join("\n"),
    });
    return () => notification?.close();
  }, [offer.conversation, isFetching, name, reason, question]);

  useEffect(() => () => void closePushed(offer.conversation).catch(() => {}), [offer.conversation]);

  return (
    <article aria-label={name} className={styles.card}>
      <div className={styles.header}>
        <Avatar size="lg" name={name} channel={known?.channel} />
        <div role="alert" className={styles.who}>
          <strong className="truncate">
            <Identifier>{name}</Identifier>
          </strong>
          <span>{reason}</span>
        </div>
        <Countdown from={offer.at_ms} until={offer.deadline_ms} />
      </div>
      {!isCall && (
        <div className={styles.question}>
          {question ?? (isFetching ? <Skeleton height={16} /> : conversation && t("agent.offer.noMessage"))}
        </div>
      )}
      <div className={styles.actions}>
        {isNext && (
          <span className={styles.shortcut}>
            <Kbd shortcut={ACCEPT_SHORTCUT} />
          </span>
        )}
        <Button isDisabled={isAnswering} onPress={() => onAnswer(false)}>
          {t("agent.offer.decline")}
        </Button>
        <Button variant="primary" isPending={isAnswering} onPress={() => onAnswer(true)}>
          {t(offer.kind === "offer" ? "agent.offer.accept" : "agent.offer.join")}
        </Button>
      </div>
      {/* This comes last, so that the buttons stay in place while it loads. */}
      {conversation && canReadContacts && (
        <ErrorBoundary fallback={null}>
          <Suspense>
            <OfferProfile conversation={conversation} />
          </Suspense>
        </ErrorBoundary>
      )}
    </article>
  );
}

function Countdown({ from, until }: { from: number; until: number }) {
  useNow(1000);
  const left = Math.max(0, until - serverNow());
  return (
    <span
      role="timer"
      aria-label={t("agent.offer.timeLeft")}
      className={styles.countdown}
      data-urgent={left <= URGENT_MS || undefined}
    >
      {formatClock(Math.ceil(left / 1000) * 1000)}
      <span className={styles.bar} style={{ scale: `${Math.min(1, left / Math.max(1, until - from))} 1` }} />
    </span>
  );
}
