import type { Conversation } from "@kaiwa/sdk";
import { type InfiniteData, useInfiniteQuery } from "@tanstack/react-query";
import { useEffect, useEffectEvent, useMemo, useState } from "react";
import { useShallow } from "zustand/react/shallow";
import {
  type ConversationPage,
  fetchPage,
  getConversation,
  keys,
  pageSource,
  queryClient,
  useAgentState,
  useSession,
  useWatchedQuery,
  type WatchSource,
  watchedQuery,
} from "@/data";
import { applyOverrides, type Filter } from "../filters/filter";
import { adjustTail } from "./tail";

const PAGE_SIZE = 50;
/** The most rows in one watch or response. */
const LIMIT_MAX = 500;
/** The most conversations that "Select all" takes, because the browser keeps each one's state for Undo. */
export const SELECTION_MAX = 5000;

/** The first `limit` rows of a list. They are watched, and the rows after them, the tail, are fetched once. */
type Head = ConversationPage & { limit: number };

const paramsOf = (filter: Filter, limit: number, cursor = "", count = false) =>
  applyOverrides(filter, { sort: filter.sort ?? "started", cursor, limit: String(limit), count: String(count) });
const headKey = (filter: Filter) => [...keys.lists, "inbox", filter];
const tailKey = (filter: Filter) => [...keys.lists, "inbox-tail", filter];

/** Returns the query key and data of a list that has exactly these rows. */
export const firstPage = (filter: Filter, conversations: Conversation[]) =>
  [headKey(filter), { conversations, limit: PAGE_SIZE } satisfies Head] as const;

function headSource(filter: Filter, limit: number): WatchSource<Head> {
  const page = pageSource(paramsOf(filter, limit));
  const queryKey = headKey(filter);
  return {
    ...page,
    queryKey,
    isUrgent: true,
    lingers: true,
    fetch: async () => ({ ...(await page.fetch()), limit }),
    read(items) {
      const [before, after] = [queryClient.getQueryData<Head>(queryKey), page.read(items)];
      queryClient.setQueryData<InfiniteData<ConversationPage>>(
        tailKey(filter),
        (tail) => tail && before && { ...tail, pages: adjustTail(tail.pages, before, after) },
      );
      return { ...after, limit };
    },
  };
}

async function fetchTailPage(filter: Filter, cursor: string): Promise<ConversationPage> {
  // After the user's own change, both parts load again, and the tail must continue the new head.
  const head = queryClient.getQueryCache().find<Head>({ queryKey: headKey(filter) });
  if (head?.state.fetchStatus === "fetching") await head.promise;
  const from = cursor || head?.state.data?.next_cursor;
  return from ? fetchPage(paramsOf(filter, PAGE_SIZE, from)) : { conversations: [] };
}

/** A conversation that changes between two requests can be on both pages. */
const distinct = (rows: Conversation[]) => [...new Map(rows.map((row) => [row.conversation, row])).values()];

export function prefetchList(filter: Filter): void {
  // Prefetching the list on screen would replace its limit.
  if (queryClient.getQueryCache().find({ queryKey: headKey(filter), type: "active" })) return;
  void queryClient.prefetchQuery(watchedQuery(headSource(filter, PAGE_SIZE)));
}

export async function countConversations(filter: Filter): Promise<number> {
  return (await fetchPage(paramsOf(filter, 1, "", true))).total ?? 0;
}

/** Fetches up to `SELECTION_MAX` matching conversations, each page with `load`. */
export async function fetchAll(filter: Filter, load = fetchPage): Promise<Conversation[]> {
  const rows: Conversation[] = [];
  let cursor = "";
  do {
    const page = await load(paramsOf(filter, LIMIT_MAX, cursor));
    rows.push(...page.conversations);
    cursor = page.next_cursor ?? "";
  } while (cursor && rows.length < SELECTION_MAX);
  return distinct(rows).slice(0, SELECTION_MAX);
}

/** Returns the pages of a list. `loadMore` doubles the head up to `LIMIT_MAX` rows, and then extends the tail. */
function usePages(filter: Filter, listKey: string) {
  const [size, setSize] = useState({ listKey, limit: PAGE_SIZE, hasTail: false });
  if (size.listKey !== listKey) setSize({ listKey, limit: PAGE_SIZE, hasTail: false });
  const { limit, hasTail } = size;
  const head = useWatchedQuery(headSource(filter, limit));
  const tail = useInfiniteQuery({
    queryKey: tailKey(filter),
    queryFn: ({ pageParam }) => fetchTailPage(filter, pageParam),
    initialPageParam: "",
    getNextPageParam: (page) => page.next_cursor,
    enabled: hasTail,
    staleTime: Infinity,
    gcTime: 0,
  });
  // The watch brings the additional rows, but only a refetch falls back to REST and reports errors.
  const grow = useEffectEvent(() => head.refetch());
  useEffect(() => {
    if (limit > PAGE_SIZE) void grow();
  }, [limit]);

  const tailPages = hasTail && head.data?.next_cursor ? tail.data?.pages : undefined;
  const pages = useMemo(() => (head.data ? [head.data, ...(tailPages ?? [])] : []), [head.data, tailPages]);
  const error = head.error ?? tail.error;
  return {
    pages,
    error,
    isError: Boolean(error),
    isPending: head.isPending,
    hasNextPage: Boolean(pages.at(-1)?.next_cursor),
    isLoadingMore: head.data?.limit !== limit || tail.isFetching,
    loadMore() {
      if (limit < LIMIT_MAX) setSize({ ...size, limit: Math.min(2 * limit, LIMIT_MAX) });
      else if (hasTail) void tail.fetchNextPage();
      else setSize({ ...size, hasTail: true });
    },
    refetch: () => void (head.isError ? head : tail).refetch(),
  };
}

/**
 * Returns a live list, which shrinks to its first page when `listKey` changes. `includeJoined` puts colleagues'
 * conversations that the user has joined at the top.
 */
export function useConversationList(filter: Filter, listKey: string, includeJoined: boolean) {
  const me = useSession().agent;
  const query = usePages(filter, listKey);
  const joined = useAgentState(
    useShallow(({ active }) => (includeJoined ? Object.values(active).filter(({ agent }) => agent !== me) : [])),
  );
  const { pages } = query;
  const rows = useMemo(
    () =>
      distinct([
        // Socket frames lack the contact's name, which the cache may have.
        ...joined.map((row) => ({ ...row, contact_name: getConversation(row.conversation)?.contact_name })),
        ...pages.flatMap((page) => page.conversations),
      ]),
    [joined, pages],
  );
  return { query, rows };
}
