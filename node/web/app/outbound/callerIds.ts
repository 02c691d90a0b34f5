import { useQuery } from "@tanstack/react-query";
import { api, unwrap, useCan } from "@/data";

/** Returns the queues and lines from which the user can call, or `undefined` until they are known. */
export function useCallerIds() {
  const enabled = useCan("conversations:handle");
  const queryFn = () => unwrap(api.GET("/v1/caller-ids"));
  return useQuery({ queryKey: ["caller-ids"], queryFn, enabled, staleTime: 60_000 }).data?.items;
}
