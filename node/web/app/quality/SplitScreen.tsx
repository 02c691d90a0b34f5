import type { Conversation } from "@kaiwa/sdk";
import clsx from "clsx";
import { ArrowLeft, ExternalLink, Lock } from "lucide-react";
import { type ReactNode, useMemo, useState } from "react";
import { Entries } from "@/conversation/transcript/Entries";
import { buildRows } from "@/conversation/transcript/rows";
import { ApiError, customerName, useConversation, useNames, useTranscript } from "@/data";
import { Loaded, PageFooter } from "@/forms";
import { t } from "@/i18n";
import {
  Badge,
  ChannelIcon,
  EmptyState,
  ErrorBoundary,
  ErrorState,
  LinkButton,
  PageHeader,
  SkeletonMessages,
  usePageTitle,
} from "@/ui";
import { useListLocation } from "./lists";
import styles from "./Quality.module.css";

/** Unlike the inbox's transcript, it opens at the first message and marks nothing as read. */
function FullTranscript({ conversation }: { conversation: Conversation }) {
  const { entries, isLoading, error, retry } = useTranscript(conversation.conversation);
  const rows = useMemo(() => buildRows(entries), [entries]);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need to scroll it.
    <div tabIndex={0} role="log" aria-label={t("conversation.messages")} className={styles.transcript}>
      <Entries conversation={conversation} rows={rows} />
      {isLoading && <SkeletonMessages />}
      {error && <ErrorState error={error} onRetry={retry} />}
    </div>
  );
}

function ConversationRecord({ id }: { id: string }) {
  const query = useConversation(id);
  const { queueName } = useNames();
  if (query.error instanceof ApiError && query.error.status === 404) {
    return <EmptyState icon={Lock} title={t("quality.noTranscript")} />;
  }
  return (
    <Loaded query={query}>
      {(conversation) => (
        <>
          <div className={styles.customer}>
            <ChannelIcon channel={conversation.channel} />
            <p className="truncate">
              <bdi>{customerName(conversation)}</bdi>{" "}
              <span className={styles.muted}>
                {[queueName(conversation.queue), conversation.subject].filter(Boolean).join(" · ")}
              </span>
            </p>
            {conversation.rating && <Badge>{t("quality.rated", { rating: conversation.rating })}</Badge>}
            <LinkButton
              size="sm"
              variant="ghost"
              icon={ExternalLink}
              aria-label={t("quality.openInInbox")}
              href={`/conversations/${conversation.number}`}
            />
          </div>
          <FullTranscript conversation={conversation} />
        </>
      )}
    </Loaded>
  );
}

interface SplitScreenProps {
  id: string;
  title: string;
  status?: ReactNode;
  actions?: ReactNode;
  /** Gives the panel most of the width. */
  isWide?: boolean;
  children: ReactNode;
}

/** A conversation's transcript, with its recordings, beside a panel. A narrow screen stacks the two. */
export function SplitScreen({ id, title, status, actions, isWide, children }: SplitScreenProps) {
  const { listPath } = useListLocation();
  const [footer, setFooter] = useState<HTMLElement | null>(null);
  usePageTitle(title);
  const back = <LinkButton href={listPath} variant="ghost" size="sm" icon={ArrowLeft} aria-label={t("common.back")} />;
  return (
    <PageFooter value={footer}>
      <PageHeader title={title} start={back} meta={status} className={styles.header}>
        {actions}
      </PageHeader>
      <div className={clsx(styles.split, isWide && styles.wide)}>
        <section aria-label={t("quality.conversation")} className={styles.record}>
          <ErrorBoundary>
            <ConversationRecord id={id} />
          </ErrorBoundary>
        </section>
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need to scroll it. */}
        <section tabIndex={0} aria-label={t("quality.scorecard")} className={styles.panel}>
          <div className={styles.stack}>{children}</div>
        </section>
      </div>
      <div ref={setFooter} className={styles.footer} />
    </PageFooter>
  );
}
