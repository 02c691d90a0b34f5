import type { Schemas } from "@kaiwa/sdk";
import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { api, unwrap } from "@/data";
import { useReportUrl } from "../useReportUrl";

export type Topic = Schemas["ConversationTopic"];
export type TopicReport = Schemas["TopicReport"];

export const FILTERS = ["queue", "channel", "tag"] as const;
export const GAP_SOURCES = ["bots", "all"] as const;

// An analysis can take seconds, and repeating it can regroup the rows that the user is reading.
const ON_ARRIVAL_ONLY = { gcTime: 0, refetchOnWindowFocus: false, refetchOnReconnect: false };

function useSelection() {
  const { from, to, time_zone, queue, channel, tag } = useReportUrl().query;
  return { from, to, time_zone, queue, channel, tag };
}

export function useTopics() {
  const query = useSelection();
  return useQuery({
    queryKey: ["reports", "topics", query],
    queryFn: ({ signal }) => unwrap(api.GET("/v1/reports/topics", { params: { query }, signal })),
    ...ON_ARRIVAL_ONLY,
  });
}

export function useContentGaps(source: (typeof GAP_SOURCES)[number]) {
  const query = { ...useSelection(), source };
  return useQuery({
    queryKey: ["reports", "content-gaps", query],
    queryFn: ({ signal }) => unwrap(api.GET("/v1/reports/content-gaps", { params: { query }, signal })),
    ...ON_ARRIVAL_ONLY,
  });
}

export function useContactsAtRisk() {
  return useInfiniteQuery({
    queryKey: ["reports", "churn-risk"],
    queryFn: ({ pageParam: cursor, signal }) =>
      unwrap(api.GET("/v1/reports/churn-risk", { params: { query: { cursor, limit: 50 } }, signal })),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next_cursor,
    ...ON_ARRIVAL_ONLY,
  });
}
