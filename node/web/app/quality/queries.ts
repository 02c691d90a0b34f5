import type { Schemas } from "@kaiwa/sdk";
import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { ApiError, api, queryClient, unwrap } from "@/data";

const PAGE_SIZE = 50;
const CALIBRATION_POLL_MS = 5000;

/** Returns the request options of a route about one conversation. */
export const about = (conversation: string) => ({ params: { path: { conversation } } });

function usePages<Page extends { next_cursor?: string | null }>(
  key: unknown[],
  fetchPage: (paging: { cursor?: string; limit: number }) => Promise<Page>,
) {
  return useInfiniteQuery({
    queryKey: ["quality", ...key],
    queryFn: ({ pageParam }) => fetchPage({ cursor: pageParam, limit: PAGE_SIZE }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next_cursor,
    staleTime: 0,
    gcTime: 0,
  });
}

export const useReviews = (filter: { status?: Schemas["ReviewStatus"]; agent?: string }) =>
  usePages(["reviews", filter], (paging) =>
    unwrap(api.GET("/v1/quality/reviews", { params: { query: { ...filter, ...paging } } })),
  );

export const useReviewable = (agent?: string) =>
  usePages(["conversations", agent], (paging) =>
    unwrap(api.GET("/v1/quality/conversations", { params: { query: { agent, ...paging } } })),
  );

export const useCalibrations = () =>
  usePages(["calibrations"], (query) => unwrap(api.GET("/v1/quality/calibrations", { params: { query } })));

export function useScorecards() {
  return useQuery({
    queryKey: ["quality", "scorecards"],
    queryFn: async () => (await unwrap(api.GET("/v1/quality/scorecards"))).scorecards,
    gcTime: 0,
  });
}

/** Returns a conversation's review, or `null` if it has none. */
export function useReview(id: string) {
  return useQuery({
    queryKey: ["quality", "review", id],
    queryFn: () =>
      unwrap(api.GET("/v1/quality/reviews/{conversation}", about(id))).catch((error: unknown) => {
        if (error instanceof ApiError && error.code === "unknown_record") return null;
        throw error;
      }),
    // A refresh in the background could replace the form that the user is filling in.
    staleTime: "static",
    gcTime: 0,
  });
}

export function useCalibration(id: string) {
  return useQuery({
    queryKey: ["quality", "calibration", id],
    queryFn: () => unwrap(api.GET("/v1/quality/calibrations/{conversation}", about(id))),
    refetchInterval: ({ state }) => (state.data && !state.data.calibration.result ? CALIBRATION_POLL_MS : false),
    gcTime: 0,
  });
}

export function cacheReview(details: Schemas["ReviewDetails"]): void {
  queryClient.setQueryData(["quality", "review", details.review.conversation.id], details);
}

export async function cacheCalibration(details: Schemas["CalibrationDetails"]): Promise<void> {
  const queryKey = ["quality", "calibration", details.calibration.conversation.id];
  // A poll that began earlier would bring back the old state.
  await queryClient.cancelQueries({ queryKey });
  queryClient.setQueryData(queryKey, details);
}
