import { ApiError } from "@kaiwa/sdk";
import { type Query, QueryCache, QueryClient } from "@tanstack/react-query";
import { onFrame } from "./connection";
import { createRefresher } from "./refresher";

/** How long data that nothing keeps current is shown without a refetch. */
export const STALE_MS = 30_000;

/**
 * Query keys. Queries that start with `lists` or `views` are refetched after the user's own changes, and those that start
 * with `settings` when the server reports a new version.
 */
export const keys = {
  lists: ["lists"],
  views: ["views"],
  history: ["history"],
  settings: ["settings"],
  directory: ["settings", "directory"],
  members: ["settings", "members"],
  resources: (kind: string) => ["settings", "resources", kind] as const,
  conversations: ["conversation"],
  conversation: (id: string) => ["conversation", id] as const,
} as const;

/** The first elements of the keys of customers' data. Other queries keep theirs, because a form may be editing it. */
const ERASABLE: unknown[] = ["lists", "history", "conversation", "contacts", "visit"];

export const queryClient = new QueryClient({
  queryCache: new QueryCache({
    // A query keeps its data when a refetch fails, which is wrong if the data is gone or no longer the user's to see.
    onError(error, query) {
      const isGone = error instanceof ApiError && [403, 404, 410].includes(error.status ?? 0);
      const keeps = query.meta?.keeps as (() => boolean) | undefined;
      if (isGone && ERASABLE.includes(query.queryKey[0]) && !keeps?.()) query.setState({ data: undefined });
    },
  }),
  defaultOptions: {
    queries: {
      staleTime: STALE_MS,
      gcTime: 120_000,
      // `navigator.onLine` says nothing about a server on the local network.
      networkMode: "always",
      // The HTTP client has already retried outages. An index that is behind soon catches up.
      retry: (failures, error) => failures < 3 && error instanceof ApiError && error.code === "search_unavailable",
      retryDelay: 500,
    },
    mutations: { networkMode: "always" },
  },
});

/** Refetches the matching queries, after any request that is in flight. */
export const refresh = createRefresher(queryClient);

/** Brings conversation lists and view counts up to date after the user's own change, without waiting for a push. */
export function refreshLists(predicate?: (query: Query) => boolean): void {
  refresh({ queryKey: keys.lists, predicate });
  refresh({ queryKey: keys.views, predicate });
  void queryClient.invalidateQueries({ queryKey: keys.history, predicate, refetchType: "none" });
}

const deferred = new Map<string, () => void>();

/** Runs a task now, or when a hidden tab is shown again. Of the waiting tasks with one `name`, only the last runs. */
export function whenVisible(name: string, task: () => void): void {
  if (document.hidden) deferred.set(name, task);
  else task();
}

document.addEventListener("visibilitychange", () => {
  if (document.hidden) return;
  for (const task of deferred.values()) task();
  deferred.clear();
});

onFrame(({ type }) => type === "welcome" && refresh({ predicate: ({ state }) => state.status === "error" }));
