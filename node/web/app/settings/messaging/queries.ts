import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { create } from "zustand";
import { ApiError, api, errorMessage, keys, queryClient, refresh, unwrap } from "@/data";
import { inWorkspace } from "@/forms";
import { serverSentence } from "@/i18n";

export type Service = Schemas["MessagingService"];
export type Account = Schemas["MessagingAccount"];

export const LIST_PATH = "/settings/channels";
const ACCOUNT = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}";
/** The server does not announce changes of health. */
const HEALTH_POLL_MS = 5000;
const TEST_POLL_MS = 1000;

export const accountPath = (name: string) => `${LIST_PATH}/accounts/${encodeURIComponent(name)}`;
const keyOf = (name: string) => [...keys.settings, "messaging-account", name];

/** What only a response has told this tab about an account. It is lost on a reload, because it includes secrets. */
interface Outcome {
  generated?: Record<string, string>;
  /** Why the service refused the webhook. */
  registrationError?: string;
}

export const useOutcomes = create<Record<string, Outcome>>(() => ({}));

function remember(name: string, outcome: Outcome): void {
  useOutcomes.setState((all) => ({ [name]: { ...all[name], ...outcome } }));
}

export function useServices() {
  return useQuery({
    queryKey: ["messaging-services"],
    queryFn: async () =>
      (await unwrap(api.GET("/v1/admin/tenants/{tenant}/messaging-services", inWorkspace()))).services,
    staleTime: Infinity,
  });
}

export function useAccounts() {
  return useQuery({
    queryKey: [...keys.settings, "messaging-accounts"],
    queryFn: async () =>
      (await unwrap(api.GET("/v1/admin/tenants/{tenant}/messaging-accounts", inWorkspace()))).accounts,
    refetchInterval: HEALTH_POLL_MS,
    gcTime: 0,
  });
}

export function useAccount(name: string) {
  return useQuery({
    queryKey: keyOf(name),
    queryFn: () => unwrap(api.GET(ACCOUNT, inWorkspace({ name }))),
    refetchInterval: HEALTH_POLL_MS,
    gcTime: 0,
  });
}

async function reload(name: string): Promise<void> {
  await queryClient.invalidateQueries({ queryKey: keyOf(name) });
  refresh({ queryKey: keys.settings });
}

/** Checks the settings with the service, and saves them if it accepts them. Throws an `ApiError`. */
export async function saveAccount(name: string, body: Schemas["MessagingAccountSettings"], { isNew = false } = {}) {
  const headers = isNew ? { "If-None-Match": "*" } : {};
  const account = await unwrap(api.PUT(ACCOUNT, { ...inWorkspace({ name }), body, headers }));
  const earlier = isNew ? {} : useOutcomes.getState()[name]?.generated;
  remember(name, { generated: { ...earlier, ...account.generated }, registrationError: undefined });
  await reload(name);
  return account;
}

/** Asks the service to send its events to the account's webhook. A failure is kept in `useOutcomes`. */
export async function registerWebhook(name: string): Promise<void> {
  try {
    await unwrap(api.POST(`${ACCOUNT}/webhook`, { ...inWorkspace({ name }), body: {} }));
    remember(name, { registrationError: undefined });
    await reload(name);
  } catch (error) {
    const isRefusal = error instanceof ApiError && error.code === "registration_failed";
    remember(name, { registrationError: isRefusal ? serverSentence(error.message, error.code) : errorMessage(error) });
  }
}

/** Saves changes to an account. If that replaces a secret that the service was given, registers the webhook again. */
export async function updateAccount(account: Account, values: Record<string, string>): Promise<void> {
  const saved = await saveAccount(account.name, { service: account.service, values });
  if (account.webhook_registered_ms && !saved.webhook_registered_ms) await registerWebhook(account.name);
}

export const checkAccount = (name: string) =>
  unwrap(api.POST(`${ACCOUNT}/check`, { ...inWorkspace({ name }), body: {} }));

export async function dismissProblems(name: string): Promise<void> {
  await unwrap(api.DELETE(`${ACCOUNT}/problems`, inWorkspace({ name })));
  await reload(name);
}

export async function deleteAccount(name: string): Promise<void> {
  await unwrap(api.DELETE(ACCOUNT, inWorkspace({ name })));
}

/** Waits for the next message that a customer sends to an account. Each `attempt` waits for another one. */
export function useTestMessage(name: string, attempt: number) {
  const queryKey = ["messaging-test", name, attempt];
  return useQuery({
    queryKey,
    queryFn: () => {
      const query = { cursor: queryClient.getQueryData<Schemas["MessagingTest"]>(queryKey)?.cursor };
      return unwrap(api.GET(`${ACCOUNT}/test`, { params: { ...inWorkspace({ name }).params, query } }));
    },
    enabled: ({ state }) => !state.data?.message,
    refetchInterval: TEST_POLL_MS,
    gcTime: 0,
  });
}
