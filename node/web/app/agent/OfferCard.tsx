import { useQuery } from "@tanstack/react-query";
import { useEffect } from "react";
import { Link } from "react-aria-components";
import { describePreview } from "@/conversation/callMarker";
import { api, customerName, type Offer, serverNow, unwrap, useCan, useConversation, useNames } from "@/data";
import { t } from "@/i18n";
import {
  Avatar,
  Button,
  ChannelIcon,
  channelLabel,
  formatClock,
  Identifier,
  Kbd,
  RelativeTime,
  Skeleton,
  useNow,
} from "@/ui";
import { notifyDesktop } from "./alerts";
import styles from "./Offers.module.css";

export const ACCEPT_SHORTCUT = "alt+a";
const HISTORY_MAX = 3;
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
  const { data: conversation, isFetching } = useConversation(offer.conversation);
  const { agentName, queueName } = useNames();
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

  useEffect(() => {
    if (isFetching) return;
    const notification = notifyDesktop(name, {
      tag: offer.conversation,
      body: [reason, question].filter(Boolean).join("\n"),
    });
    return () => notification?.close();
  }, [offer.conversation, isFetching, name, reason, question]);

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
      {isCall && <CallerHistory customer={known.customer} current={offer.conversation} />}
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

/** A caller's previous conversations. There is no time to look them up once the call is answered. */
function CallerHistory({ customer, current }: { customer: string; current: string }) {
  const { data } = useQuery({
    queryKey: ["caller-history", current],
    queryFn: () =>
      unwrap(
        api.GET("/v1/contacts/{customer}/conversations", {
          params: { path: { customer }, query: { limit: HISTORY_MAX + 1, previews: true } },
        }),
      ),
    select: ({ conversations }) =>
      conversations.filter(({ conversation }) => conversation !== current).slice(0, HISTORY_MAX),
    enabled: useCan("contacts:read"),
  });
  if (!data?.length) return null;
  return (
    <div className={styles.history}>
      {t("agent.offer.history")}
      {data.map(({ conversation, number, channel, attributes, subject, preview, started_at_ms }) => (
        <Link key={conversation} href={`/conversations/${number}`}>
          <ChannelIcon channel={channel} />
          <span className="truncate">
            {attributes?.["staff.summary"] ?? subject ?? describePreview(preview) ?? channelLabel(channel)}
          </span>
          <RelativeTime compact at={started_at_ms} />
        </Link>
      ))}
    </div>
  );
}
