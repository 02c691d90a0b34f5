import type { Query, QueryClient, QueryFilters } from "@tanstack/react-query";

/**
 * Returns a function that refetches matching queries after a change on the server.
 *
 * `invalidateQueries` either cancels a request in flight, so that a slow one never completes under steady traffic, or
 * accepts its possibly outdated result. This lets the request finish, and then fetches once more.
 */
export function createRefresher(client: QueryClient): (filters: QueryFilters) => void {
  const outdated = new WeakSet<Query>();
  const refresh = (query: Query) => {
    if (query.state.fetchStatus === "idle") void client.invalidateQueries({ predicate: (other) => other === query });
    else outdated.add(query);
  };
  client.getQueryCache().subscribe(({ query }) => {
    if (query.state.fetchStatus === "idle" && outdated.delete(query)) setTimeout(refresh, 0, query);
  });
  return (filters) => client.getQueryCache().findAll(filters).forEach(refresh);
}
