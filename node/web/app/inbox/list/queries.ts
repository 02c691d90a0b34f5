import type { Conversation } from "@kaiwa/sdk";
import { infiniteQueryOptions, useInfiniteQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { useShallow } from "zustand/react/shallow";
import { api, getConversation, keys, queryClient, unwrap, useAgentState, useSession } from "@/data";
import { type Filter, serializeFilter } from "../filters/filter";

const PAGE_SIZE = 50;
/** The most conversations that "Select all" takes, because the browser keeps each one's state for Undo. */
export const SELECTION_MAX = 5000;

function fetchPage(filter: Filter, cursor: string, limit: number, count = false) {
  return unwrap(
    api.GET("/v1/conversations", {
      querySerializer: serializeFilter(filter, {
        sort: filter.sort ?? "started",
        cursor,
        limit: String(limit),
        count: String(count),
      }),
    }),
  );
}

function listQuery(filter: Filter) {
  return infiniteQueryOptions({
    queryKey: [...keys.lists, "inbox", filter],
    queryFn: ({ pageParam }) => fetchPage(filter, pageParam, PAGE_SIZE),
    initialPageParam: "",
    getNextPageParam: (page) => page.next_cursor,
  });
}

/** A conversation that changes between two requests can be on both pages. */
const distinct = (rows: Conversation[]) => [...new Map(rows.map((row) => [row.conversation, row])).values()];

export function prefetchList(filter: Filter): void {
  void queryClient.prefetchInfiniteQuery(listQuery(filter));
}

/** Drops all pages but the first. Every loaded page is fetched again whenever the inbox changes. */
export function trimList(filter: Filter): void {
  queryClient.setQueryData(
    listQuery(filter).queryKey,
    (data) => (data && data.pages.length > 1 ? { pages: data.pages.slice(0, 1), pageParams: [""] } : undefined),
    { updatedAt: 0 },
  );
}

export async function countConversations(filter: Filter): Promise<number> {
  return (await fetchPage(filter, "", 1, true)).total ?? 0;
}

/** Fetches up to `SELECTION_MAX` matching conversations. */
export async function fetchAll(filter: Filter): Promise<Conversation[]> {
  const rows: Conversation[] = [];
  let cursor = "";
  do {
    const page = await fetchPage(filter, cursor, 500);
    rows.push(...page.conversations);
    cursor = page.next_cursor ?? "";
  } while (cursor && rows.length < SELECTION_MAX);
  return distinct(rows).slice(0, SELECTION_MAX);
}

/** Returns a live list. `includeJoined` puts colleagues' conversations that the user has joined at the top. */
export function useConversationList(filter: Filter, includeJoined: boolean) {
  const me = useSession().agent;
  const query = useInfiniteQuery(listQuery(filter));
  const joined = useAgentState(
    useShallow(({ active }) => (includeJoined ? Object.values(active).filter(({ agent }) => agent !== me) : [])),
  );
  const pages = query.data?.pages;
  const rows = useMemo(
    () =>
      distinct([
        // Socket frames lack the contact's name, which the cache may have.
        ...joined.map((row) => ({ ...row, contact_name: getConversation(row.conversation)?.contact_name })),
        ...(pages ?? []).flatMap((page) => page.conversations),
      ]),
    [joined, pages],
  );
  return { query, rows };
}
