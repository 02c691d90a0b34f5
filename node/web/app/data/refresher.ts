import type { InfiniteData, Query, QueryClient, QueryFilters } from "@tanstack/react-query";

/** A list refetches all of its loaded pages, so each further page makes it wait this much longer. */
const PAUSE_PER_PAGE_MS = 1000;

function pauseOf({ state }: Query): number {
  const pages = (state.data as Partial<InfiniteData<unknown>> | undefined)?.pages?.length ?? 1;
  const age = Date.now() - state.dataUpdatedAt;
  // The age is negative after the clock was set back.
  return age < 0 ? 0 : (pages - 1) * PAUSE_PER_PAGE_MS - age;
}

/**
 * Returns a function that refetches matching queries after a change on the server.
 *
 * `invalidateQueries` either cancels a request in flight, so that a slow one never completes under steady traffic, or
 * accepts its possibly outdated result. This lets the request finish, and then fetches once more.
 *
 * `isBackground` marks a change that the user did not make. Those cost a long list about one request per second.
 */
export function createRefresher(client: QueryClient): (filters: QueryFilters, isBackground?: boolean) => void {
  const outdated = new WeakMap<Query, { isBackground: boolean }>();
  const timers = new WeakMap<Query, ReturnType<typeof setTimeout>>();
  const refresh = (query: Query, isBackground: boolean) => {
    clearTimeout(timers.get(query));
    const pause = isBackground ? pauseOf(query) : 0;
    if (query.state.fetchStatus !== "idle") {
      if (!isBackground || !outdated.has(query)) outdated.set(query, { isBackground });
    } else if (pause > 0) {
      timers.set(query, setTimeout(refresh, pause, query, true));
    } else {
      void client.invalidateQueries({ predicate: (other) => other === query });
    }
  };
  client.getQueryCache().subscribe(({ query }) => {
    const change = outdated.get(query);
    if (!change || query.state.fetchStatus !== "idle") return;
    outdated.delete(query);
    setTimeout(refresh, 0, query, change.isBackground);
  });
  return (filters, isBackground = false) => {
    for (const query of client.getQueryCache().findAll(filters)) refresh(query, isBackground);
  };
}
