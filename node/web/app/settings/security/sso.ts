import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";
import { inWorkspace } from "@/forms";

export const LOGIN = "/v1/admin/tenants/{tenant}/login";

export type Sso = Schemas["SsoStatus"] & { login?: Schemas["Login"] };

export type Draft = Schemas["Login"] & { removesSecret?: boolean };

export async function fetchSso(): Promise<Sso> {
  const status = await unwrap(api.GET(`${LOGIN}/status`, inWorkspace()));
  return { ...status, login: status.configured ? await unwrap(api.GET(LOGIN, inWorkspace())) : undefined };
}

export const useSso = () => useQuery({ queryKey: [...keys.settings, "sso"], queryFn: fetchSso, staleTime: 0 });

/** Saves the settings. A stored secret that `body` omits is kept, unless it is the one to `remove`. */
export async function saveSso(body: Schemas["Login"], remove?: "client_secret" | "scim_token"): Promise<void> {
  const query = { keep_client_secret: remove !== "client_secret", keep_scim_token: remove !== "scim_token" };
  await unwrap(api.PUT(LOGIN, { params: { ...inWorkspace().params, query }, body }));
}
