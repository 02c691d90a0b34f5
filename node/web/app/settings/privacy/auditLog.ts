import { useInfiniteQuery } from "@tanstack/react-query";
import { useEffect, useMemo } from "react";
import { api, unwrap, useNames } from "@/data";
import { inWorkspace } from "@/forms";
import { type AuditEvent, type AuditRecord, describeRecord } from "./auditEvents";

const PAGE_SIZE = 500;
/** A filter reads older pages by itself until it has this many matches, in rounds of `PAGES_PER_SEARCH`. */
const MATCHES_WANTED = 25;
const PAGES_PER_SEARCH = 20;

export async function fetchAuditPage(range: { after: number } | { before: number }) {
  const params = { ...inWorkspace().params, query: { ...range, limit: PAGE_SIZE } };
  const text = (await unwrap(api.GET("/v1/admin/tenants/{tenant}/audit", { params, parseAs: "text" }))) ?? "";
  return {
    text,
    records: text
      .split("\n")
      .filter(Boolean)
      .map((line): AuditRecord => JSON.parse(line)),
  };
}

/** Searches the audit log from its newest record. `sinceMs` is the time of the oldest record that was read. */
export function useAuditLog(filter: (event: AuditEvent) => boolean) {
  const { agentName } = useNames();
  const query = useInfiniteQuery({
    queryKey: ["audit"],
    queryFn: async ({ pageParam: before }) => (await fetchAuditPage({ before })).records.reverse(),
    initialPageParam: Number.MAX_SAFE_INTEGER,
    getNextPageParam: (page) => page[PAGE_SIZE - 1]?.number,
    refetchOnWindowFocus: false,
    gcTime: 0,
  });
  const { data, hasNextPage, isFetching, error, fetchNextPage } = query;
  const events = useMemo(
    () => data?.pages.flat().map((record) => describeRecord(record, agentName)) ?? [],
    [data, agentName],
  );
  const matches = events.filter(filter);
  const pageCount = data?.pages.length ?? 0;
  const needsMore = hasNextPage && !isFetching && !error && matches.length < MATCHES_WANTED;
  useEffect(() => {
    if (needsMore && pageCount % PAGES_PER_SEARCH !== 0) void fetchNextPage();
  }, [needsMore, pageCount, fetchNextPage]);
  return { query, matches, sinceMs: events.at(-1)?.record.at_ms ?? 0 };
}
