import type { paths } from "@kaiwa/sdk";
import { keepPreviousData, useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { api, defaultName, unwrap } from "@/data";
import { apiLanguage, language } from "@/i18n";
import type { ReportQuery, Summary } from "./model";

/** The parameter for the language of a report. Nodes of version 1.0 refuse `locale`. */
export const reportLanguage = apiLanguage === language ? { language: apiLanguage } : { locale: language };

const REBUILD_POLL_MS = 10_000;

const NAMED: Summary["by"][] = ["team", "tag", "disposition", "sla"];

/** The server labels a row with its key if it has no display name. */
function withLabels(summary: Summary): Summary {
  if (!NAMED.includes(summary.by)) return summary;
  const rows = summary.rows.map((row) =>
    row.label === row.key ? { ...row, label: defaultName(summary.by, row.key) } : row,
  );
  return { ...summary, rows };
}

export function useSummary(query: ReportQuery) {
  return useQuery({
    queryKey: ["reports", "summary", query],
    queryFn: ({ signal }) =>
      unwrap(
        api.GET("/v1/reports/summary", { params: { query: { ...query, ...reportLanguage } }, signal }),
      ) as Promise<Summary>,
    select: withLabels,
    placeholderData: keepPreviousData,
    staleTime: 0,
    refetchInterval: ({ state }) => (state.data?.incomplete ? REBUILD_POLL_MS : false),
  });
}

export function useAgentIntervals(query: paths["/v1/reports/agent-intervals"]["get"]["parameters"]["query"]) {
  return useInfiniteQuery({
    queryKey: ["reports", "agent-intervals", query],
    queryFn: ({ pageParam, signal }) =>
      unwrap(api.GET("/v1/reports/agent-intervals", { params: { query: { ...query, cursor: pageParam } }, signal })),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next_cursor,
    gcTime: 0,
  });
}

export function useReportConversations(query: paths["/v1/reports/conversations"]["get"]["parameters"]["query"]) {
  return useInfiniteQuery({
    queryKey: ["reports", "conversations", query],
    queryFn: ({ pageParam, signal }) =>
      unwrap(api.GET("/v1/reports/conversations", { params: { query: { ...query, cursor: pageParam } }, signal })),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next_cursor,
    gcTime: 0,
  });
}
