import { ApiError } from "@kaiwa/sdk";
import { QueryClient } from "@tanstack/react-query";
import { getConnection, onFrame } from "./connection";
import { createRefresher } from "./refresher";

/** Query keys. Queries that start with `lists`, `views` or `settings` are refetched when the server reports a change. */
export const keys = {
  lists: ["lists"],
  views: ["views"],
  settings: ["settings"],
  directory: ["settings", "directory"],
  resources: (kind: string) => ["settings", "resources", kind] as const,
  conversations: ["conversation"],
  conversation: (id: string) => ["conversation", id] as const,
} as const;

export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      staleTime: 30_000,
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

/** Refetches conversation lists and view counts. */
export function refreshLists(): void {
  refresh({ queryKey: keys.lists });
  refresh({ queryKey: keys.views });
}

function refreshListsInBackground(): void {
  refresh({ queryKey: keys.lists }, true);
  refresh({ queryKey: keys.views });
}

function refreshSettings(): void {
  refresh({ queryKey: keys.settings });
  refresh({ queryKey: keys.views });
}

// A hidden tab catches up when it is shown again.
const due = new Set<() => void>();
function runDue(): void {
  if (document.hidden) return;
  for (const task of due) task();
  due.clear();
}
document.addEventListener("visibilitychange", runDue);

onFrame((frame) => {
  if (frame.type === "welcome") {
    // The server responds with `inbox_changed`. It refuses only users who have no lists to refresh.
    getConnection()
      .request({ type: "watch_inbox" })
      .catch(() => {});
    refresh({ predicate: ({ state }) => state.status === "error" });
  } else if (frame.type === "inbox_changed") {
    if (frame.conversations) due.add(refreshListsInBackground);
    if (frame.settings) due.add(refreshSettings);
  }
  runDue();
});
