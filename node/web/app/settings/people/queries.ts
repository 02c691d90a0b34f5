import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap, useCan, usePresence } from "@/data";
import { changeResources, fetchAgents, fetchResourceList, inWorkspace } from "@/forms";

export const AGENT = "/v1/admin/tenants/{tenant}/agents/{agent}";
export const INVITATIONS = "/v1/admin/tenants/{tenant}/invitations";

export type AgentSettings = Schemas["AgentBody"];
export type Person = Schemas["Agent"] & { account: Schemas["AgentAccount"] };

export const personPath = (id: string) => `/settings/people/${id}`;
export const isBot = ({ attributes }: AgentSettings) => attributes?.bot === true;
export const canSignIn = ({ account }: Person) => account.has_password || account.sso || account.passkey_count > 0;

/** The role that the application calls "Agent". */
export const SHARED_ROLE = "shared_inbox_agent";
/** The role that the application calls "Restricted agent". */
export const RESTRICTED_ROLE = "agent";

export const restrictedAgents = (people: Person[]) =>
  people.filter(({ settings }) => (settings.role ?? RESTRICTED_ROLE) === RESTRICTED_ROLE && !isBot(settings));

/** Returns whether all of a workspace's agents are restricted, as they are after an upgrade from 1.0. */
export const isAllRestricted = (people: Person[]) =>
  restrictedAgents(people).length > 0 && !people.some(({ settings }) => settings.role === SHARED_ROLE);

export type StaffPolicy = Schemas["EffectiveStaffPolicy"];

export const staffPolicyQuery = {
  queryKey: [...keys.settings, "staff-policy"],
  queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/staff-policy", inWorkspace())),
};

/** Changes some fields of the staff policy. Throws an `ApiError`. */
export async function setStaffPolicy(changes: Partial<StaffPolicy>): Promise<void> {
  const saved = (await fetchResourceList("staff_policy")).find(({ name }) => name === "default");
  const resource = { ...saved?.resource, ...changes };
  await changeResources([{ kind: "staff_policy", name: "default", resource, expected_version: saved?.version ?? 0 }]);
}

async function fetchPeople() {
  // A form for a new person takes its role from the policy when it opens.
  const [agents, policy] = await Promise.all([fetchAgents(), staffPolicyQuery.queryFn()]);
  const { accounts, can_send_email } = await unwrap(api.GET("/v1/admin/tenants/{tenant}/accounts", inWorkspace()));
  const accountOf = new Map(accounts.map((account) => [account.agent, account]));
  const people = agents.flatMap((agent): Person[] => {
    const account = accountOf.get(agent.id);
    return account ? [{ ...agent, account }] : [];
  });
  return {
    people: people.sort((a, b) => a.settings.name.localeCompare(b.settings.name)),
    canSendEmail: can_send_email,
    sharesInbox: policy.shared_inbox,
    supervisorsEditAgents: policy.supervisors_edit_agents,
  };
}

/** Returns all agents with their accounts, ordered by name. */
export function usePeople() {
  return useQuery({ queryKey: [...keys.members, "people"], queryFn: fetchPeople, staleTime: 0 });
}

/** Returns a function that gives a person their current presence. */
export function useWithPresence(): (person: Person) => Person {
  const presenceOf = usePresence();
  return (person) => ({ ...person, presence: presenceOf(person.id) ?? person.presence });
}

/** Returns the built-in and the custom roles. */
export function useRoles() {
  return useQuery({
    queryKey: [...keys.settings, "roles"],
    queryFn: async () => (await unwrap(api.GET("/v1/admin/tenants/{tenant}/roles", inWorkspace()))).roles,
    enabled: useCan("members:read"),
  });
}
