import { type paths, readStored, unwrap, writeStored } from "@kaiwa/sdk";
import { queryOptions } from "@tanstack/react-query";
import createClient from "openapi-fetch";
import { create } from "zustand";
import { queryClient } from "@/data";
import { TOKEN_KEY } from "@/data/client";
import { networkError } from "../../sdk/errors";

/** The admin key, which lasts until the tab is closed. A `#token=` link also sets it. */
export const useAdminKey = create<{ key?: string; wasRejected?: boolean }>(() => ({ key: readStored(TOKEN_KEY) }));

export function setAdminKey(key: string | undefined, wasRejected = false): void {
  writeStored(TOKEN_KEY, key ?? null);
  useAdminKey.setState({ key, wasRejected });
  queryClient.clear();
}

/** The operator's API. Unlike `api`, it never fails over, so the key is sent only to the listener of this page. */
export const operator = createClient<paths>({
  baseUrl: location.origin,
  async fetch(request) {
    const { key } = useAdminKey.getState();
    request.headers.set("authorization", `Bearer ${key}`);
    const signal = request.method === "GET" ? AbortSignal.timeout(20_000) : undefined;
    const response = await fetch(request, { signal }).catch((cause) => Promise.reject(networkError(cause)));
    if (response.status === 401 && key && key === useAdminKey.getState().key) setAdminKey(undefined, true);
    return response;
  },
});

export const refreshAll = () => queryClient.invalidateQueries();
export const tenantPath = (tenant: string) => ({ params: { path: { tenant } } });

const polled = <Data>(name: string, queryFn: () => Promise<Data>, refetchInterval = 5000) =>
  queryOptions({ queryKey: ["system", name], queryFn, refetchInterval, staleTime: 1000 });

export const clusterQuery = polled(
  "cluster",
  () => unwrap(operator.GET("/v1/admin/cluster/status", { params: { query: { probe: true } } })),
  2000,
);
export const backupsQuery = polled("backups", () => unwrap(operator.GET("/v1/admin/cluster/backups")));
export const archiveQuery = polled("archive", () => unwrap(operator.GET("/v1/admin/archive")));
export const tenantsQuery = polled("tenants", async () => {
  const { tenants } = await unwrap(operator.GET("/v1/admin/tenants"));
  return tenants.sort((a, b) => a.name.localeCompare(b.name));
});
export const indexQuery = (tenant: string) =>
  polled(`index/${tenant}`, () => unwrap(operator.GET("/v1/admin/tenants/{tenant}/search-index", tenantPath(tenant))));
