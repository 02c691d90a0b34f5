import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { Suspense } from "react";
import { CallerHistory } from "@/calls/lazy";
import { BESIDE_CONVERSATION } from "@/contacts/queries";
import { ApiError, api, keys, referenceOf, unwrap } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  ChannelIcon,
  channelLabel,
  ErrorState,
  formatDate,
  humanize,
  Section,
  Skeleton,
  StatusBadge,
  statusLabel,
} from "@/ui";
import styles from "./Panel.module.css";

const SHOWN_MAX = 5;

function Item({ conversation }: { conversation: Conversation }) {
  const { channel, subject, preview, status, disposition, attributes, started_at_ms, tags = [] } = conversation;
  const summary = attributes?.["staff.summary"] ?? attributes?.["staff.model_summary"];
  const outcome = status === "resolved" ? [disposition ? humanize(disposition) : statusLabel(status)] : [];
  return (
    <Link to="/conversations/$number" params={{ number: referenceOf(conversation) }} className={styles.past}>
      <ChannelIcon channel={channel} size={14} />
      <span className={styles.lines}>
        <span className="truncate">{subject || describePreview(preview) || channelLabel(channel)}</span>
        <small className="truncate">{[formatDate(started_at_ms), ...outcome, ...tags].join(" · ")}</small>
        {summary && (
          <small className={styles.clamp} title={String(summary)}>
            {summary}
          </small>
        )}
      </span>
      {status !== "resolved" && <StatusBadge status={status} />}
    </Link>
  );
}

/** The contact's most recent other conversations, on any channel. */
export function History({
  conversation: { conversation: id, customer, merged, channel },
}: {
  conversation: Conversation;
}) {
  const { data, error, isPending, refetch } = useQuery({
    queryKey: [...keys.history, id, customer, merged],
    // One more for the open conversation, and one to learn whether there are others.
    queryFn: () =>
      unwrap(
        api.GET("/v1/contacts/{customer}/conversations", {
          params: { path: { customer }, query: { limit: SHOWN_MAX + 2, previews: true } },
        }),
      ),
    ...BESIDE_CONVERSATION,
  });
  const others = data?.conversations.filter(({ conversation }) => conversation !== id) ?? [];
  function content() {
    if (isPending) return <Skeleton />;
    if (error && !(error instanceof ApiError && error.status === 404))
      return <ErrorState compact title={t("panel.history.error")} onRetry={refetch} />;
    if (others.length === 0) return <p className={styles.muted}>{t("panel.history.none")}</p>;
    return others.slice(0, SHOWN_MAX).map((other) => <Item key={other.conversation} conversation={other} />);
  }
  return (
    <Section
      title={t("panel.history.title")}
      collapsible
      action={
        others.length > SHOWN_MAX && (
          <Link to="/contacts/$id" params={{ id: customer }}>
            {t("panel.history.all")}
          </Link>
        )
      }
    >
      <Suspense>{channel === "voice" && <CallerHistory call={{ conversation: id, customer }} onlyMatches />}</Suspense>
      {content()}
    </Section>
  );
}
