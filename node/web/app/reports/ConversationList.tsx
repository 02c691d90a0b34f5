import type { Schemas } from "@kaiwa/sdk";
import type { InfiniteData, UseInfiniteQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import { useNames } from "@/data";
import { Loaded } from "@/forms";
import { locale, t } from "@/i18n";
import { Banner, ChannelIcon, EmptyState } from "@/ui";
import { LoadMore } from "./LoadMore";
import styles from "./Reports.module.css";

export type Listed = Schemas["ReportConversation"];

interface ConversationListProps {
  result: UseInfiniteQueryResult<InfiniteData<Omit<Schemas["ReportConversationPage"], "next_cursor">>>;
  /** Defaults to the browser's. */
  timeZone?: string;
  emptyTitle: string;
  /** Opens each conversation beside its quality review, instead of in the inbox. */
  opensReviews?: boolean;
  renderText: (conversation: Listed) => ReactNode;
  renderValue: (conversation: Listed) => ReactNode;
  /** Renders a button beside the row's link. */
  renderAction?: (conversation: Listed) => ReactNode;
}

export function ConversationList({
  result,
  timeZone,
  emptyTitle,
  opensReviews,
  renderText,
  renderValue,
  renderAction,
}: ConversationListProps) {
  const { agentName, queueName } = useNames();
  const time = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "short", timeZone });
  const details = ({ number, contact_name, queue, assignee, started_at_ms }: Listed) =>
    [`#${number}`, contact_name, queue && queueName(queue), assignee && agentName(assignee), time.format(started_at_ms)]
      .filter(Boolean)
      .join(" · ");
  return (
    <Loaded query={result}>
      {({ pages }) => (
        <>
          {pages.some(({ incomplete }) => incomplete) && <Banner tone="warning">{t("reports.incomplete")}</Banner>}
          {!pages[0]?.total && <EmptyState compact title={emptyTitle} />}
          <ul className={styles.list}>
            {pages
              .flatMap(({ conversations }) => conversations)
              .map((conversation) => (
                <li key={conversation.id}>
                  <Link
                    href={
                      opensReviews ? `/quality/reviews/${conversation.id}` : `/conversations/${conversation.number}`
                    }
                  >
                    <ChannelIcon channel={conversation.channel} />
                    <div>
                      {renderText(conversation)}
                      <p className={styles.details}>{details(conversation)}</p>
                    </div>
                    <div className={styles.value}>{renderValue(conversation)}</div>
                  </Link>
                  {renderAction?.(conversation)}
                </li>
              ))}
          </ul>
          <LoadMore result={result} />
        </>
      )}
    </Loaded>
  );
}
