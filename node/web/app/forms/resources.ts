import type { paths, Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, apiFetch, getSession, keys, queryClient, unwrap } from "@/data";

type Bodies = {
  [Path in keyof paths as Path extends `/v1/admin/tenants/{tenant}/resources/${infer Name}/{name}`
    ? Name
    : never]: paths[Path] extends { put: { requestBody: { content: { "application/json": infer Body } } } }
    ? Body
    : never;
};

/** A kind of configuration resource, such as `tag`. */
export type Kind = keyof Bodies;
export type Resource<K extends Kind> = Bodies[K];
type Metadata = Omit<Schemas["AnyResourceVersion"], "resource">;

/** The current version of a resource. */
export interface Item<K extends Kind> extends Metadata {
  resource: Resource<K>;
}

/** A version in a resource's history. A deletion has no `resource`. */
export interface ResourceVersion<K extends Kind> extends Metadata {
  resource: Resource<K> | null;
}

async function fetchAll<Row>(path: string, key: "resources" | "versions"): Promise<Row[]> {
  const rows: Row[] = [];
  const query = new URLSearchParams({ limit: "500" });
  for (;;) {
    const page = await (await apiFetch(`/v1/admin/tenants/${getSession().tenant}/resources/${path}?${query}`)).json();
    rows.push(...page[key]);
    if (page.next_cursor == null) return rows;
    query.set("cursor", page.next_cursor);
  }
}

export const fetchResourceList = <K extends Kind>(kind: K) => fetchAll<Item<K>>(kind, "resources");

export const resourceListQuery = <K extends Kind>(kind: K) => ({
  queryKey: [...keys.settings, "resource-list", kind],
  queryFn: () => fetchResourceList(kind),
});

/** Returns all resources of a kind, ordered by their permanent names. */
export function useResourceList<K extends Kind>(kind: K, { enabled = true } = {}) {
  return useQuery({ ...resourceListQuery(kind), staleTime: 0, enabled });
}

/** Returns a resource's versions, newest first. */
export async function fetchVersions<K extends Kind>(kind: K, name: string): Promise<ResourceVersion<K>[]> {
  return (await fetchAll<ResourceVersion<K>>(`${kind}/${encodeURIComponent(name)}/versions`, "versions")).reverse();
}

export async function fetchAgents(): Promise<Schemas["Agent"][]> {
  const agents: Schemas["Agent"][] = [];
  let cursor: string | undefined;
  do {
    const params = { path: { tenant: getSession().tenant }, query: { limit: 500, cursor } };
    const page = await unwrap(api.GET("/v1/admin/tenants/{tenant}/agents", { params }));
    agents.push(...page.agents);
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
  return agents;
}

/** Refetches every query whose key starts with `keys.settings`, and waits for those on the screen. */
export function refreshSettings() {
  // Any change can add an item to the access review or settle one. It checks all settings, so nothing waits for it.
  void queryClient.invalidateQueries({ queryKey: ["access-review"] });
  return queryClient.invalidateQueries({ queryKey: keys.settings });
}

export interface ResourceChange {
  kind: Kind;
  name: string;
  /** Omitted to delete the resource. */
  resource?: unknown;
  /** 0 if the resource must not exist yet. */
  expected_version?: number;
}

/** Applies all of the changes or none. Throws an `ApiError`. */
export async function changeResources(changes: ResourceChange[], note = ""): Promise<void> {
  const params = { path: { tenant: getSession().tenant } };
  const body = { changes: changes as Schemas["ResourceChangeBody"][], note };
  await unwrap(api.POST("/v1/admin/tenants/{tenant}/resources", { params, body }));
  await refreshSettings();
}
