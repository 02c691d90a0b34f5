import { ApiError, type Conversation, type Schemas, unwrap, type WatchItems } from "@kaiwa/sdk";
import { partialMatchKey, type Query, queryOptions, useQuery } from "@tanstack/react-query";
import { t } from "@/i18n";
import { api } from "./client";
import { getConnection } from "./connection";
import { displayName } from "./displayNames";
import { keys, queryClient, refresh, STALE_MS, whenVisible } from "./queries";

const isConfiguration = ({ queryKey }: Query) =>
  !partialMatchKey(queryKey, keys.directory) && !partialMatchKey(queryKey, keys.members);
const usesMembers = ({ queryKey, meta }: Query) => partialMatchKey(queryKey, keys.members) || !!meta?.usesMembers;

/** The queries that each version of the `settings` topic covers. */
const COVERED = {
  names: { queryKey: keys.directory },
  members: { predicate: usesMembers },
  configuration: { queryKey: keys.settings, predicate: isConfiguration },
};

let isWatched = false;
/** The `ETag` of the names that were fetched last. */
let namesTag: string | null | undefined;

/** The options of a query whose data changes only with a version of the `settings` topic. */
export const VERSIONED = { staleTime: () => (isWatched ? Infinity : STALE_MS) };

/**
 * Refetches settings when their version changes. Calls `onAccess` when the user's permissions have changed, or with
 * `isFirst` when they may have. Call it once, before the connection starts.
 */
export function watchSettings(onAccess: (isFirst: boolean) => void): void {
  void queryClient.prefetchQuery(directoryQuery);
  // The versions outlast a reconnect, so a failover refetches only what has changed. Whatever was requested before the
  // first update has no known version, and is fetched once more.
  let known: WatchItems | undefined;
  getConnection().watch("settings", {}, ({ items }) => {
    isWatched = items !== undefined;
    if (!items) return;
    const before = known;
    known = items;
    const hasChanged = (name: string) => JSON.stringify(before?.get(name)) !== JSON.stringify(items.get(name));
    // `names` is a hash, so it does not show that the page has fetched or is fetching a change which was then undone.
    const hasOtherNames =
      namesTag?.includes(`${items.get("names")}`) === false || queryClient.isFetching(COVERED.names) > 0;
    for (const [name, filters] of Object.entries(COVERED))
      if (hasChanged(name) || (name === "names" && hasOtherNames)) whenVisible(name, () => refresh(filters));
    if (hasChanged("access")) onAccess(!before);
  });
}

async function fetchDirectory(): Promise<Schemas["DirectoryNames"]> {
  try {
    const result = await api.GET("/v1/directory/names");
    namesTag = result.response.headers.get("etag");
    return await unwrap(result);
  } catch (error) {
    // During a rolling upgrade, the request can reach a 1.0 node.
    if (error instanceof ApiError && error.status === 404) return unwrap(api.GET("/v1/directory"));
    throw error;
  }
}

const directoryQuery = queryOptions({ queryKey: keys.directory, queryFn: fetchDirectory, ...VERSIONED });

/** Returns the workspace's name, agents, queues, teams and custom statuses. For presence, see `usePresence`. */
export function useDirectory() {
  return useQuery(directoryQuery);
}

export type Module = Schemas["WorkspaceModule"];

/** Returns the optional modules that the workspace has not turned on, or `undefined` until that is known. */
export function useHiddenModules(): Module[] | undefined {
  const { data, isPending } = useDirectory();
  return isPending ? undefined : (data?.hidden_modules ?? []);
}

/** Returns a function that tells whether the navigation lists a page, given its module if it has one. */
export function useIsListed(): (page: { id: string; module?: Module }) => boolean {
  const hidden = useHiddenModules();
  return ({ module }) => !module || hidden?.includes(module) === false;
}

function indexNames(directory?: Schemas["DirectoryNames"]) {
  const agents = new Map(directory?.agents.map((member) => [member.agent, member]));
  const queues = new Map(directory?.queues.map(({ queue, name }) => [queue, name]));
  return {
    displayName,
    member: (id?: string | null) => agents.get(id ?? ""),
    agentName: (id?: string | null): string => agents.get(id ?? "")?.name ?? t("agent.unknownAgent"),
    /** The server sends a bot's permanent name. */
    assigneeName: ({ assignee, assignee_name }: Pick<Conversation, "assignee" | "assignee_name">) =>
      assignee_name && (agents.get(assignee ?? "")?.name ?? assignee_name),
    queueName: (id?: string | null): string => queues.get(id ?? "") ?? t("agent.unknownQueue"),
  };
}

/** Every message looks up names, so all components share one index. */
let indexed = { directory: undefined as Schemas["DirectoryNames"] | undefined, names: indexNames() };

/** Returns functions that find or name an agent, a queue or a setting in constant time. An unknown ID gets a generic name. */
export const useNames = () => namesIn(useDirectory().data);

/** Like `useNames`, outside a component. */
export const getNames = () => namesIn(queryClient.getQueryData(keys.directory));

function namesIn(directory?: Schemas["DirectoryNames"]) {
  if (indexed.directory !== directory) indexed = { directory, names: indexNames(directory) };
  return indexed.names;
}

/** The schema of each kind of resource that staff can read. The route's own schema is the same for all kinds. */
export interface ResourceKinds {
  article: Schemas["Article"];
  assistant: Pick<Schemas["Assistant"], "translation">;
  canned_response: Schemas["CannedResponse"];
  conversation_field: Schemas["CustomField"];
  customer_field: Schemas["CustomField"];
  disposition: Schemas["Disposition"];
  integration: unknown;
  macro: Schemas["Macro"];
  tag: Schemas["Tag"];
  team: Schemas["Team"];
  webrtc: unknown;
  widget: Pick<Schemas["Widget"], "origins" | "cobrowse">;
}

export interface NamedResource<Kind extends keyof ResourceKinds> {
  name: string;
  resource: ResourceKinds[Kind];
}

async function fetchResources<Kind extends keyof ResourceKinds>(kind: Kind): Promise<NamedResource<Kind>[]> {
  const all: NamedResource<Kind>[] = [];
  let cursor: string | undefined;
  do {
    const page = await unwrap(
      api.GET("/v1/resources/{kind}", { params: { path: { kind }, query: { limit: 500, cursor } } }),
    );
    for (const { name, resource } of page.resources) all.push({ name, resource: resource as ResourceKinds[Kind] });
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
  return all;
}

/** Returns all resources of a kind, and refetches them when an administrator changes one. */
export function useResources<Kind extends keyof ResourceKinds>(kind: Kind) {
  return useQuery({ queryKey: keys.resources(kind), queryFn: () => fetchResources(kind), ...VERSIONED });
}
