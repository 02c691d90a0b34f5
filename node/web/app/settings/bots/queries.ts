import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, displayName, keys, unwrap, useDirectory } from "@/data";
import { type Item, inWorkspace, useResourceList } from "@/forms";
import { type Flow, toGraph } from "./flow/model";
import { type Route, routesOf } from "./ivr/routes";

/** What the builder edits, and stores as a draft. */
export type Draft = {
  bot: Schemas["Bot"];
  flow: Flow;
  /** The phone numbers that an IVR answers. An IVR has no bot, so only `bot.flow` applies to it. */
  routes?: Route[];
  /** The `revisionOf` the bot when the draft was started. */
  revision: string;
};

/** Everything that is stored under the name of a bot or an IVR. */
export interface BotEntry {
  name: string;
  /** The name that staff and customers see. */
  label: string;
  type: "flow" | "ai" | "webhook" | "ivr";
  status: "draft" | "live" | "paused" | "idle";
  bot?: Item<"bot">;
  flow?: Item<"flow">;
  /** The phone numbers that a published IVR answers. */
  routes?: Route[];
  /** The content is a `Draft` only for a flow bot or an IVR. */
  draft?: { version: number; content: object };
  /** The ID of the agent that the bot acts as. */
  agent?: string;
  /** The other bots that follow the same flow or AI agent. */
  sharedWith: string[];
}

export const BOT_DEFAULTS = {
  channels: ["web_chat"],
  enabled: true,
  timeout_ms: 20_000,
  close_after_ms: 3 * 86_400_000,
};

/** Identifies the published configuration. Pausing a bot does not change it. */
export const revisionOf = ({ bot, flow, routes = [] }: Pick<BotEntry, "bot" | "flow" | "routes">) =>
  JSON.stringify([flow?.version, { ...bot?.resource, enabled: undefined }, ...routes]);

const DRAFT = "/v1/admin/tenants/{tenant}/bot-drafts/{name}";

/** Replaces the draft of the given version, where 0 means none, and returns the new version. */
export async function saveDraft(name: string, content: Draft, version: number): Promise<number> {
  return (await unwrap(api.PUT(DRAFT, { ...inWorkspace({ name }), body: { content, version } }))).version;
}

export const deleteDraft = (name: string) => unwrap(api.DELETE(DRAFT, inWorkspace({ name })));
export const fetchDrafts = async () =>
  (await unwrap(api.GET("/v1/admin/tenants/{tenant}/bot-drafts", inWorkspace()))).drafts;

/** Returns the bots and IVRs by name. A draft, or a flow that no bot follows, counts as an unpublished bot. */
export function useBots() {
  const bots = useResourceList("bot");
  const flows = useResourceList("flow");
  const drafts = useQuery({ queryKey: [...keys.settings, "bot-drafts"], queryFn: fetchDrafts, staleTime: 0 });
  const agents = useDirectory().data?.agents;
  const lines = useResourceList("voice_line");
  const queries = [bots, flows, drafts, lines];

  function entryOf(name: string): BotEntry {
    const bot = bots.data?.find((item) => item.name === name);
    const draft = drafts.data?.find((item) => item.name === name);
    const flow = flows.data?.find((item) => item.name === (bot ? bot.resource.flow : name));
    const label = displayName("bot", name);
    const agent = agents?.find((item) => item.bot && item.name === label);
    if (!bot && (flow?.resource.voice || (draft && "routes" in draft.content))) {
      const routes = routesOf(name, lines.data ?? []);
      return {
        name,
        label,
        type: "ivr",
        status: routes.length ? "live" : flow ? "idle" : "draft",
        flow,
        draft,
        routes,
        sharedWith: [],
      };
    }
    if (!bot) {
      const type = !draft || "flow" in draft.content ? "flow" : "ai";
      return { name, label, type, status: "draft", flow, draft, sharedWith: [] };
    }
    const { url, enabled, queues, ai_agent } = bot.resource;
    const isDeployed = agent ? !agent.disabled : Boolean(queues?.length);
    const shares = ({ resource }: Item<"bot">) =>
      !url && resource.flow === flow?.name && resource.ai_agent === ai_agent;
    return {
      name,
      label,
      type: url ? "webhook" : ai_agent ? "ai" : "flow",
      status: enabled === false ? "paused" : isDeployed ? "live" : "idle",
      bot,
      flow,
      draft,
      agent: agent?.agent,
      sharedWith: bots.data?.filter((other) => other !== bot && shares(other)).map((other) => other.name) ?? [],
    };
  }

  const unused = flows.data?.filter(({ name }) => !bots.data?.some(({ resource }) => resource.flow === name));
  const items = bots.data && drafts.data && lines.data && unused && [...bots.data, ...drafts.data, ...unused];
  return {
    data:
      items && [...new Set(items.map(({ name }) => name))].map(entryOf).sort((a, b) => a.label.localeCompare(b.label)),
    /** False while `data` comes from the cache. */
    isCurrent: queries.every((query) => query.isFetchedAfterMount),
    error: queries.find((query) => query.error)?.error,
    refetch: () => Promise.all(queries.map((query) => query.refetch())),
  };
}

/** Returns the draft of a flow bot, or else a new draft of its published version. */
export function draftOf(entry: BotEntry): Draft {
  if (entry.draft) return entry.draft.content as Draft;
  return {
    bot: entry.bot?.resource ?? { ...BOT_DEFAULTS, flow: entry.name },
    flow: toGraph(entry.flow?.resource ?? { steps: [] }),
    routes: entry.routes,
    revision: revisionOf(entry),
  };
}
