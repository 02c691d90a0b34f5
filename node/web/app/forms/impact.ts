/** Counts what a deletion affects. The server has the last word: it refuses to delete anything that is in use. */
import type { Permission, paths, Schemas } from "@kaiwa/sdk";
import { api, apiFetch, displayName, getSession, unwrap } from "@/data";
import { type MessageKey, t } from "@/i18n";
import { channelLabel } from "@/ui";
import { fetchDependents, pathOf, type Target } from "./dependents";
import { fetchAgents, fetchResourceList } from "./resources";

/** One line of a deletion dialog. */
export interface Impact {
  /** A sentence with the number, such as "3 people have this role". */
  text: string;
  names?: string[];
  /** The page of each name, where it has one. */
  paths?: (string | undefined)[];
  /** Whether this prevents the deletion. */
  blocks?: boolean;
  /** Whether the real number may be higher. */
  isPartial?: boolean;
}

type Suffix<Key, Prefix extends string> = Key extends `${Prefix}${infer Rest}` ? Rest : never;
type Counted = Suffix<MessageKey, "settings.count.">;
type UserKind = Suffix<MessageKey, "settings.usedBy.">;
type Filter = NonNullable<paths["/v1/conversations"]["get"]["parameters"]["query"]>;

const OPEN = "open,pending,snoozed";
/** What the API cannot filter by is counted in at most this many pages. */
const SCAN_PAGES_MAX = 4;
const SCAN_PAGE_SIZE = 500;

const sentence = (key: Counted, count: number, values = {}) => t(`settings.count.${key}`, { count, ...values });
const where = (field: string, operator: string, ...values: string[]) => ({
  conditions: JSON.stringify({ all: [{ field, operator, values }] }),
});

/** Returns a line such as "Used by 2 queues", or none if `names` is empty. */
export function usedBy(kind: UserKind, names: string[], blocks = true): Impact[] {
  return names.length ? [{ text: t(`settings.usedBy.${kind}`, { count: names.length }), names, blocks }] : [];
}

/** Throws unless the user can list everything, because a list of their own items would give a wrong number. */
function need(permission: Permission) {
  if (!getSession().permissions.includes(permission)) throw new Error(`counting needs ${permission}`);
}

async function conversations(key: Counted, filter: Filter, values = {}): Promise<Impact[]> {
  need("conversations:read");
  const page = await unwrap(api.GET("/v1/conversations", { params: { query: { ...filter, limit: 1 } } }));
  const count = page.total ?? 0;
  const isPartial = page.incomplete || !getSession().all_queues;
  return [{ text: sentence(key, count, values), blocks: key === "queue" && count > 0, isPartial }];
}

async function people(key: Counted, has: (settings: Schemas["AgentBody"]) => unknown): Promise<Impact[]> {
  const names = (await fetchAgents()).flatMap(({ settings }) => (has(settings) ? settings.name : [])).sort();
  return [{ text: sentence(key, names.length), names, blocks: names.length > 0 }];
}

interface ScannedPage {
  matches: number;
  next_cursor?: string | null;
  incomplete?: boolean;
}

async function scan(key: Counted, read: (cursor?: string) => Promise<ScannedPage>): Promise<Impact[]> {
  let [count, isPartial] = [0, !getSession().all_queues];
  let cursor: string | undefined;
  for (let index = 0; index < SCAN_PAGES_MAX; index++) {
    const page = await read(cursor);
    count += page.matches;
    isPartial ||= Boolean(page.incomplete);
    cursor = page.next_cursor ?? undefined;
    if (!cursor) break;
  }
  return [{ text: sentence(key, count), isPartial: isPartial || Boolean(cursor) }];
}

const underSla = (name: string) =>
  scan("sla", async (cursor) => {
    need("conversations:read");
    const query = { status: OPEN, limit: SCAN_PAGE_SIZE, count: false, cursor };
    const page = await unwrap(api.GET("/v1/conversations", { params: { query } }));
    return { ...page, matches: page.conversations.filter(({ sla }) => sla?.policy === name).length };
  });

const contactsWith = (field: string) =>
  scan("contactField", async (cursor) => {
    const page = await unwrap(api.GET("/v1/contacts", { params: { query: { limit: SCAN_PAGE_SIZE, cursor } } }));
    return { ...page, matches: page.customers.filter(({ fields }) => Object.hasOwn(fields, field)).length };
  });

async function onChannel(name: string): Promise<Impact[]> {
  const account = (await fetchResourceList("channel")).find((item) => item.name === name)?.resource;
  if (!account || account.push) return [];
  if (account.email) return conversations("mailbox", { status: OPEN, ...where("attribute.mailbox", "is", name) });
  return conversations("channel", { status: OPEN, channel: account.channel }, { name: channelLabel(account.channel) });
}

async function undelivered(source: "channels" | "streams" | "webhooks", name: string): Promise<Impact[]> {
  const response = await apiFetch(`/v1/admin/tenants/${getSession().tenant}/${source}`);
  const all: Schemas["WebhookStatus"][] = (await response.json())[source];
  const status = all.find((status) => status.name === name);
  if (!status) return [];
  // Only some of the events that a stalled sender has not read yet are meant for it.
  const isPartial = status.state !== "running" && status.lag > 0;
  return [{ text: sentence("undelivered", status.in_flight + status.dead_lettered), isPartial }];
}

const COUNTS: Partial<Record<Target["kind"], (name: string) => Promise<Impact[]>[]>> = {
  agent: (assignee) => [conversations("agent", { status: OPEN, assignee })],
  campaign: (name) => [conversations("campaign", where("trusted.campaign", "is", name))],
  channel: (name) => [onChannel(name), undelivered("channels", name)],
  conversation_field: (name) => [conversations("field", where(`field.${name}`, "is_set"))],
  customer_field: (name) => [contactsWith(name)],
  disposition: (disposition) => [conversations("disposition", { disposition })],
  queue: (queue) => [
    conversations("queue", { status: OPEN, queue }),
    people("queueMembers", ({ queues, memberships }) => queues?.includes(queue) || memberships?.[queue]),
  ],
  role: (name) => [people("role", ({ role }) => role === name)],
  skill: (name) => [people("skill", ({ skills = {} }) => Object.hasOwn(skills, name))],
  sla: (name) => [underSla(name)],
  stream: (name) => [undelivered("streams", name)],
  tag: (tag) => [
    conversations("tag", { status: OPEN, tag }),
    conversations("tagResolved", { status: "resolved", tag }),
  ],
  team: (name) => [
    people("teamMembers", ({ teams }) => teams?.includes(name)),
    conversations("team", { status: OPEN, ...where("team", "is", name) }),
  ],
  webhook: (name) => [undelivered("webhooks", name)],
};

/** Returns one line for each kind of setting that refers to `target`. */
async function dependents(target: Target): Promise<Impact[]> {
  const all = await fetchDependents(target);
  return [...new Set(all.map(({ kind }) => kind))].flatMap((kind) => {
    const users = all.filter((user) => user.kind === kind);
    const names = users.map(
      ({ title, name, id }) => title || (id || kind === "routing_rule" ? name : displayName(kind, name)) || "…",
    );
    return usedBy(kind as UserKind, names).map((line) => ({ ...line, paths: users.map(pathOf) }));
  });
}

/** Returns what deleting `target` affects. `isComplete` is false if a count failed, for example for lack of access. */
export async function fetchImpact(target: Target): Promise<{ impacts: Impact[]; isComplete: boolean }> {
  const results = await Promise.allSettled([...(COUNTS[target.kind]?.(target.name) ?? []), dependents(target)]);
  const impacts = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const hasFailed = results.some(({ status }) => status === "rejected");
  return { impacts, isComplete: !hasFailed && !impacts.some(({ isPartial }) => isPartial) };
}
