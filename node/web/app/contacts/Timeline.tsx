import type { Conversation } from "@kaiwa/sdk";
import { useInfiniteQuery } from "@tanstack/react-query";
import { MessagesSquare } from "lucide-react";
import { useRef } from "react";
import { Link } from "react-aria-components";
import { api, customerName, displayName, keys, refresh, unwrap, useNames, useWatch } from "@/data";
import { describePreview, describeTopic, shownChannel } from "@/data/callMarker";
import { locale, t } from "@/i18n";
import {
  Button,
  ChannelIcon,
  channelLabel,
  EmptyState,
  ErrorState,
  PrintNote,
  RelativeTime,
  SkeletonRows,
  StatusBadge,
  Tag,
} from "@/ui";
import { paging, refreshShownRecord } from "./queries";
import styles from "./Timeline.module.css";

const monthFormat = new Intl.DateTimeFormat(locale, { year: "numeric", month: "long" });

/** The conversations of a contact or company on all channels, newest first. Its watch also keeps the page's record current. */
export function Timeline({ of }: { of: { customer: string } | { company: string } }) {
  const queryKey = [...keys.lists, "timeline", of];
  // The conversation that was updated last shows new activity and a new name, and the total shows a merge or an erasure.
  // The first update counts as a change, because it can be newer than the response.
  const latest = useRef("");
  useWatch("conversations", { ...of, sort: "updated", order: "desc", limit: "1" }, (items) => {
    const current = JSON.stringify([of, ...items]);
    if (latest.current === current) return;
    latest.current = current;
    refresh({ queryKey }, true);
    refreshShownRecord();
  });
  const query = useInfiniteQuery({
    ...paging,
    queryKey,
    queryFn: ({ pageParam: cursor, signal }) => {
      const page = { cursor, limit: 30 };
      return unwrap(
        "customer" in of
          ? api.GET("/v1/contacts/{customer}/conversations", {
              params: { path: of, query: { ...page, previews: true } },
              signal,
            })
          : api.GET("/v1/conversations", {
              params: { query: { ...page, ...of, sort: "started", order: "desc" } },
              signal,
            }),
      );
    },
    getNextPageParam: (page) => page.next_cursor,
  });
  if (query.isPending) return <SkeletonRows count={4} />;
  const conversations = query.data?.pages.flatMap((page) => page.conversations) ?? [];
  if (conversations.length === 0 && !query.error && !query.hasNextPage) {
    return (
      <EmptyState
        icon={MessagesSquare}
        title={t("directory.timeline.empty")}
        description={t("directory.timeline.emptyHint")}
      />
    );
  }
  return (
    <div className={styles.timeline}>
      {[...Map.groupBy(conversations, ({ started_at_ms }) => monthFormat.format(started_at_ms))].map(
        ([month, items]) => (
          <div key={month}>
            <h3>{month}</h3>
            <ol className={styles.items}>
              {items.map((item) => (
                <Item key={item.conversation} conversation={item} showsName={"company" in of} />
              ))}
            </ol>
          </div>
        ),
      )}
      {query.error && <ErrorState compact error={query.error} onRetry={() => query.refetch()} />}
      {query.hasNextPage && <PrintNote />}
      {query.hasNextPage && (
        <Button isPending={query.isFetchingNextPage} onPress={() => query.fetchNextPage()}>
          {t("common.loadMore")}
        </Button>
      )}
    </div>
  );
}

function Item({ conversation, showsName }: { conversation: Conversation; showsName: boolean }) {
  const { number, preview, status, tags } = conversation;
  const channel = shownChannel(conversation);
  const topic = describeTopic(conversation);
  const latest = describePreview(preview);
  const assignee = useNames().assigneeName(conversation);
  // The server summarizes only the conversations that the user may read regardless of whom they are serving.
  const isRestricted = conversation.unread == null;
  const facts = [
    `#${number}`,
    showsName && customerName(conversation),
    channelLabel(channel),
    assignee && t("directory.timeline.assignee", { name: assignee }),
  ];
  return (
    <li>
      <span className={styles.channel}>
        <ChannelIcon channel={channel} />
      </span>
      <Link href={`/conversations/${conversation.conversation}`} className={styles.item}>
        <span className={styles.title}>
          <span className="truncate">
            {topic || latest || t("directory.timeline.untitled", { channel: channelLabel(channel) })}
          </span>
          {status && <StatusBadge status={status} spam={conversation.spam} deleted={conversation.deleted} />}
        </span>
        {isRestricted && t("directory.timeline.restricted")}
        {topic && latest && latest !== topic && <span className="truncate">{latest}</span>}
        <span className={styles.facts}>
          {facts.filter(Boolean).join(" · ")}
          {tags?.map((tag) => (
            <Tag key={tag}>{displayName("tag", tag)}</Tag>
          ))}
          <RelativeTime at={conversation.started_at_ms} />
        </span>
      </Link>
    </li>
  );
}
