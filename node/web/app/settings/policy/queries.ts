import type { Schemas } from "@kaiwa/sdk";
import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, keys, unwrap, useCan } from "@/data";
import { fetchAgents, inWorkspace } from "@/forms";
import { EMPTY_POLICY, type Policy } from "./model";

export const TENANT = "/v1/admin/tenants/{tenant}";

export const policyQuery = queryOptions({
  queryKey: [...keys.settings, "routing-policy"],
  staleTime: 5000,
  async queryFn(): Promise<{ version: number; policy: Policy }> {
    const { version, policy } = await unwrap(api.GET(`${TENANT}/policy`, inWorkspace()));
    return { version, policy: { ...EMPTY_POLICY, ...policy } };
  },
});

export const versionQuery = (version: number) =>
  queryOptions({
    queryKey: ["policy-version", version],
    staleTime: Infinity,
    async queryFn(): Promise<Policy> {
      if (version === 0) return EMPTY_POLICY;
      const { params } = inWorkspace({ version });
      return { ...EMPTY_POLICY, ...(await unwrap(api.GET(`${TENANT}/policy/versions/{version}`, { params }))).policy };
    },
  });

export const VERSIONS_KEY = [...keys.settings, "policy-versions"];

export async function fetchPolicyVersions() {
  const { versions } = await unwrap(api.GET(`${TENANT}/policy/versions`, inWorkspace()));
  return versions.map((version) => ({ ...version, by: version.by ?? "admin" }));
}

export function putPolicy(
  body: Policy,
  query: { expected_version: number; dry_run?: boolean; force?: boolean; note?: string },
) {
  return unwrap(api.PUT(`${TENANT}/policy`, { params: { ...inWorkspace().params, query }, body }));
}

/** The linter's findings for the published policy. */
export const findingsQuery = queryOptions({
  queryKey: [...keys.settings, "policy-findings"],
  meta: { usesMembers: true },
  queryFn: async () => (await unwrap(api.GET(`${TENANT}/policy/lint`, inWorkspace()))).findings,
});

/** Returns all agents, or `undefined` while they load or if the user may not see them. */
export function useAgents() {
  return useQuery({
    queryKey: [...keys.members, "policy-agents"],
    queryFn: fetchAgents,
    enabled: useCan("members:read"),
  }).data;
}

export const isMember = ({ settings }: Schemas["Agent"], queue: string) =>
  Boolean(settings.queues?.includes(queue) || settings.memberships?.[queue]);

/** Replays a period under two policies. An empty object stands for the published one. */
export const simulate = (body: Schemas["ReplayRequest"]) => unwrap(api.POST("/v1/reports/replay", { body }));
