import { type Schemas, unwrap } from "@kaiwa/sdk";
import { api } from "./client";
import { useWatchedQuery, type WatchSource } from "./watches";

const TIMEOUT_MS = 5000;

const source: WatchSource<Schemas["Wallboard"]> = {
  queryKey: ["wallboard"],
  topic: "wallboard",
  isUrgent: true,
  fetch: () => unwrap(api.GET("/v1/reports/wallboard", { signal: AbortSignal.timeout(TIMEOUT_MS) })),
  read: (items) => ({
    ...(items.get("board") as Omit<Schemas["Wallboard"], "agents">),
    agents: [...items].flatMap(([key, agent]) => (key === "board" ? [] : [agent as Schemas["WallboardAgent"]])),
  }),
};

/** Returns the current state of all queues and agents, which is updated every second. It needs `reports:read`. */
export const useWallboard = (enabled = true) => useWatchedQuery(source, { enabled, gcTime: 5000 });
