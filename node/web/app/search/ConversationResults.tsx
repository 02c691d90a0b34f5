import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { SearchX } from "lucide-react";
import type { ReactNode } from "react";
import { api, unwrap, useCan } from "@/data";
import { t } from "@/i18n";
import { type Filter, serializeFilter } from "@/inbox/filters/filter";
import { Banner, Button, EmptyState, ErrorBoundary, ErrorState, SkeletonRows, Spinner } from "@/ui";
import { ConversationHit } from "./ConversationHit";
import styles from "./SearchPage.module.css";

/** Searches by text, or lists conversations without excerpts if there are only filters. */
async function search(filter: Filter, cursor: string, signal: AbortSignal) {
  const options = { querySerializer: serializeFilter(filter, { cursor, limit: "25" }), signal };
  if (filter.text) return unwrap(api.GET("/v1/search", options));
  const { conversations, ...page } = await unwrap(api.GET("/v1/conversations", options));
  return { ...page, found: conversations.map((conversation) => ({ conversation, excerpts: [] })) };
}

export function ConversationResults({ filter, actions }: { filter: Filter; actions: ReactNode }) {
  const seesAll = useCan("conversations:read");
  const query = useInfiniteQuery({
    queryKey: ["search", "conversations", filter],
    queryFn: ({ pageParam, signal }) => search(filter, pageParam, signal),
    initialPageParam: "",
    getNextPageParam: (page) => page.next_cursor,
    placeholderData: keepPreviousData,
    staleTime: 0,
  });
  const pages = query.data?.pages ?? [];
  const hits = new Map(pages.flatMap((page) => page.found.map((hit) => [hit.conversation.conversation, hit] as const)));
  return (
    <section aria-label={t("inbox.list.label")} className={styles.section}>
      <div className={styles.heading}>
        <h2>{t("inbox.list.label")}</h2>
        <span role="status" className={styles.total}>
          {pages[0] && t("search.total", { count: pages[0].total ?? hits.size })}
        </span>
        {query.isPlaceholderData && <Spinner />}
        {actions}
      </div>
      {pages[0]?.too_many_contacts && <Banner tone="info">{t("search.tooManyContacts")}</Banner>}
      {pages.some((page) => page.incomplete) && <Banner tone="warning">{t("search.incomplete")}</Banner>}
      {query.isPending && <SkeletonRows count={4} />}
      {hits.size > 0 && (
        <ul className={styles.hits}>
          {[...hits].map(([id, hit]) => (
            <li key={id}>
              <ErrorBoundary>
                <ConversationHit {...hit} />
              </ErrorBoundary>
            </li>
          ))}
        </ul>
      )}
      {query.isSuccess && hits.size === 0 && (
        <EmptyState
          icon={SearchX}
          title={t("search.none")}
          description={t(seesAll ? "search.noneHint" : "search.noneScoped")}
        />
      )}
      {query.isError && <ErrorState title={t("search.error")} error={query.error} onRetry={query.refetch} />}
      {query.hasNextPage && (
        <Button isPending={query.isFetchingNextPage} onPress={() => query.fetchNextPage()}>
          {t("common.loadMore")}
        </Button>
      )}
    </section>
  );
}
