import { type Presence, unwrap } from "@kaiwa/sdk";
import { useCallback } from "react";
import { api } from "./client";
import { useWatchedQuery, type WatchSource } from "./watches";

/** The presence of each agent who is not offline, by ID. */
const source: WatchSource<Record<string, Presence>> = {
  queryKey: ["presence"],
  topic: "presence",
  read: (items) => Object.fromEntries([...items].map(([id, item]) => [id, (item as { presence: Presence }).presence])),
  async fetch() {
    const { agents } = await unwrap(api.GET("/v1/directory"));
    return Object.fromEntries(agents.map(({ agent, presence }) => [agent, presence]));
  },
};

/**
 * Returns a function that gives an agent's presence, or `undefined` until it is known. In a large workspace presence
 * changes all the time, so watch it only while it `isShown`.
 */
export function usePresence(isShown = true): (agent: string) => Presence | undefined {
  const { data } = useWatchedQuery(source, { enabled: isShown });
  return useCallback((agent) => data && (data[agent] ?? "offline"), [data]);
}
