import type { Conversation } from "@kaiwa/sdk";
import { Link } from "@tanstack/react-router";
import { Suspense } from "react";
import { CallerMatches } from "@/calls/lazy";
import { HISTORY_MAX, useOtherConversations } from "@/contacts/queries";
import { ApiError, displayName, referenceOf, useDirectory } from "@/data";
import { describePreview, describeTopic, shownChannel } from "@/data/callMarker";
import { t } from "@/i18n";
import { ChannelIcon, channelLabel, ErrorState, formatDate, Section, Skeleton, StatusBadge, statusLabel } from "@/ui";
import styles from "./Panel.module.css";

function Item({ conversation }: { conversation: Conversation }) {
  const { preview, status, spam, deleted, disposition, attributes, started_at_ms, tags = [] } = conversation;
  const channel = shownChannel(conversation);
  useDirectory();
  const summary = attributes?.["staff.summary"] ?? attributes?.["staff.model_summary"];
  const resolution = disposition ? displayName("disposition", disposition) : statusLabel("resolved");
  // Spam and deleted conversations also have the status `resolved`.
  const isResolved = status === "resolved" && !spam && !deleted;
  const outcome = isResolved ? [conversation.merged_into ? t("panel.history.merged") : resolution] : [];
  return (
    <Link to="/conversations/$number" params={{ number: referenceOf(conversation) }} className={styles.past}>
      <ChannelIcon channel={channel} size={14} />
      <span className={styles.lines}>
        <span className="truncate">
          {describeTopic(conversation) || describePreview(preview) || channelLabel(channel)}
        </span>
        <small className="truncate">
          {[formatDate(started_at_ms), ...outcome, ...tags.map((tag) => displayName("tag", tag))].join(" · ")}
        </small>
        {summary && (
          <small className={styles.clamp} title={String(summary)}>
            {summary}
          </small>
        )}
      </span>
      {!isResolved && <StatusBadge status={status} spam={spam} deleted={deleted} />}
    </Link>
  );
}

/** The contact's most recent other conversations, on any channel. */
export function History({ conversation }: { conversation: Conversation }) {
  const { customer, channel } = conversation;
  const { data: others = [], error, isPending, refetch } = useOtherConversations(conversation);
  function content() {
    if (isPending) return <Skeleton />;
    if (error && !(error instanceof ApiError && error.status === 404))
      return <ErrorState compact title={t("panel.history.error")} onRetry={refetch} />;
    if (others.length === 0) return <p className={styles.muted}>{t("panel.history.none")}</p>;
    return others.slice(0, HISTORY_MAX).map((other) => <Item key={other.conversation} conversation={other} />);
  }
  return (
    <Section
      title={t("panel.history.title")}
      collapsible
      action={
        others.length > HISTORY_MAX && (
          <Link to="/contacts/$id" params={{ id: customer }}>
            {t("panel.history.all")}
          </Link>
        )
      }
    >
      <Suspense>{channel === "voice" && <CallerMatches call={conversation} />}</Suspense>
      {content()}
    </Section>
  );
}
