import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { ApiError, api, errorMessage, unwrap } from "@/data";
import { isMessageKey, t } from "@/i18n";

export type Shift = Schemas["Shift"];
export type AgentRequest = Schemas["AgentRequest"];

/** Schedules are not pushed over the socket. */
const POLLED = { staleTime: 0, refetchInterval: 30_000 };

export function useMyProfile() {
  return useQuery({
    queryKey: ["workforce", "me", "preferences"],
    queryFn: () => unwrap(api.GET("/v1/workforce/me/preferences")),
    staleTime: 0,
  });
}

export function useMySchedule(query: { from_ms: number; until_ms: number }) {
  return useQuery({
    queryKey: ["workforce", "me", "schedule", query],
    queryFn: () => unwrap(api.GET("/v1/workforce/me/schedule", { params: { query } })),
    ...POLLED,
  });
}

export function useRequests(path: "/v1/workforce/requests" | "/v1/workforce/me/requests") {
  return useQuery({
    queryKey: ["workforce", "requests", path],
    async queryFn() {
      const requests: AgentRequest[] = [];
      let cursor: string | undefined;
      do {
        const page = await unwrap(api.GET(path, { params: { query: { cursor } } }));
        requests.push(...page.requests);
        cursor = page.next_cursor ?? undefined;
      } while (cursor);
      return requests;
    },
    ...POLLED,
  });
}

/** A mutation that refetches afterward, also if it fails, because a failure usually means that the page is out of date. */
export function useChange<Result, Input = void>(change: (input: Input) => Promise<Result>, onSuccess?: () => void) {
  const client = useQueryClient();
  return useMutation({
    mutationFn: (input: Input) => change(input).finally(() => client.invalidateQueries({ queryKey: ["workforce"] })),
    onSuccess,
  });
}

export function failureText(error: unknown): string {
  const key = error instanceof ApiError ? `shifts.error.${error.code}` : "";
  return isMessageKey(key) ? t(key) : errorMessage(error);
}
