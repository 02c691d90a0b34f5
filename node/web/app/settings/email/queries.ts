import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, getSession, keys, queryClient, refresh, unwrap } from "@/data";
import { newId, useCanWrite } from "@/forms";

export type Mailbox = Schemas["MailboxDetails"];
export type Settings = Schemas["MailboxSettings"];

export const LIST_PATH = "/settings/email";
const MAILBOX = "/v1/admin/tenants/{tenant}/mailboxes/{name}";
const QUEUE = "/v1/admin/tenants/{tenant}/queues/{queue}";
const RULES = "/v1/admin/tenants/{tenant}/rules";
/** The server does not announce changes of health. */
const HEALTH_POLL_MS = 10_000;
const TEST_POLL_MS = 1000;
/** A test email that has not come back after this time is probably lost. */
export const TEST_PATIENCE_MS = 60_000;

export const pathOf = (name: string) => `${LIST_PATH}/mailboxes/${encodeURIComponent(name)}`;
const keyOf = (name: string) => [...keys.settings, "mailbox", name];
const tenantPath = () => ({ tenant: getSession().tenant });
const paramsOf = (name: string) => ({ path: { ...tenantPath(), name } });

export const useCanEdit = () => useCanWrite("channel");

export function useMailboxes() {
  return useQuery({
    queryKey: [...keys.settings, "mailboxes"],
    queryFn: async () =>
      (await unwrap(api.GET("/v1/admin/tenants/{tenant}/mailboxes", { params: { path: tenantPath() } }))).mailboxes,
    refetchInterval: HEALTH_POLL_MS,
    gcTime: 0,
  });
}

export function useMailbox(name: string) {
  return useQuery({
    queryKey: keyOf(name),
    queryFn: () => unwrap(api.GET(MAILBOX, { params: paramsOf(name) })),
    refetchInterval: ({ state }) => {
      const test = state.data?.test;
      const isTesting = test && !test.error && !test.received_ms && Date.now() - test.started_ms < TEST_PATIENCE_MS;
      return isTesting ? TEST_POLL_MS : HEALTH_POLL_MS;
    },
    gcTime: 0,
  });
}

export function usePresets(address: string) {
  return useQuery({
    queryKey: ["mailbox-presets", address],
    queryFn: () =>
      unwrap(
        api.GET("/v1/admin/tenants/{tenant}/mailbox-presets", { params: { path: tenantPath(), query: { address } } }),
      ),
  });
}

async function reload(name: string): Promise<void> {
  await queryClient.invalidateQueries({ queryKey: keyOf(name) });
  refresh({ queryKey: keys.settings });
}

/** Connects and signs in to a mailbox's servers, with unsaved settings if they are given. */
export const checkMailbox = (name: string, settings?: Settings) =>
  unwrap(api.POST(`${MAILBOX}/check`, { params: paramsOf(name), body: { settings } }));

export async function saveMailbox(name: string, body: Settings, { isNew = false } = {}): Promise<void> {
  await unwrap(api.PUT(MAILBOX, { params: paramsOf(name), body, headers: isNew ? { "If-None-Match": "*" } : {} }));
  await reload(name);
}

/** Gives a workspace that has no queue a fallback queue, without which it cannot accept email. */
export async function ensureQueue(): Promise<void> {
  // Unlike the admin API's list, the directory includes the queues that the user has no access to.
  if ((await unwrap(api.GET("/v1/directory"))).queues.length) return;
  const path = tenantPath();
  const queue = newId("que");
  await unwrap(api.PUT(QUEUE, { params: { path: { ...path, queue } }, body: { name: "Support" } }));
  const { rules } = await unwrap(api.GET(RULES, { params: { path } }));
  await unwrap(api.PUT(RULES, { params: { path }, body: { rules, fallback: { queues: [queue] } } }));
  await queryClient.invalidateQueries({ queryKey: keys.settings });
}

export async function deleteMailbox(name: string): Promise<void> {
  await unwrap(api.DELETE(MAILBOX, { params: paramsOf(name) }));
}

/** Leaves for the provider's sign-in page, which returns to the mailbox's page with the query string `search`. */
export async function signIn(name: string, search = ""): Promise<void> {
  const body = { return_to: pathOf(name) + search };
  location.assign((await unwrap(api.POST(`${MAILBOX}/sign-in`, { params: paramsOf(name), body }))).url);
}

export async function sendTest(name: string, copyTo?: string): Promise<void> {
  await unwrap(api.POST(`${MAILBOX}/test`, { params: paramsOf(name), body: { copy_to: copyTo } }));
  await reload(name);
}

export async function createDkimKey(name: string): Promise<void> {
  await unwrap(api.POST(`${MAILBOX}/dkim`, { params: paramsOf(name), body: {} }));
  await reload(name);
}
