/** The references between resources that prevent a deletion. They mirror `Resource::needs` in `node/core/policy`. */
import type { Schemas } from "@kaiwa/sdk";
import { fetchResourceList, type Kind, type Resource } from "./resources";

/** Something that can be deleted. `name` is the ID of a queue or an agent. */
export interface Target {
  kind: Kind | "queue" | "skill" | "sla" | "agent";
  name: string;
}

type Name = string | null | undefined;
type Names = Name | readonly Name[];
type References<Value> = Partial<Record<Target["kind"], (value: Value) => Names>>;
type Action = Schemas["AutomationAction"];

const inActions =
  (read: (action: Action) => Names | false) =>
  ({ actions }: { actions: Action[] }) =>
    actions.flatMap((action) => read(action) || []);

const ACTIONS = {
  channel: inActions((action) => action.type === "start_conversation" && action.account),
  conversation_field: inActions((action) => action.type === "set_field" && action.field),
  customer_field: inActions((action) => action.type === "start_conversation" && action.consent_field),
  queue: inActions((action) => "queue" in action && action.queue),
  tag: inActions((action) => action.type === "add_tags" && action.tags),
  team: inActions((action) => action.type === "assign_team" && action.team),
  webhook: inActions((action) => action.type === "call_webhook" && action.webhook),
};

const inQueues = { queue: ({ queues }: { queues?: string[] | null }) => queues };
const oneSecret = { secret: ({ secret }: { secret?: Name }) => secret };

/** By the kind that refers, and then by the kind that it refers to. */
const REFERENCES = {
  ai_agent: { ai_tool: (it) => it.tools, llm_provider: (it) => it.llm_provider },
  ai_tool: {
    integration: (it) => it.integration,
    mcp_server: (it) => it.mcp?.server,
    secret: (it) => [...Object.values(it.http?.secrets ?? {}), it.http?.oauth?.client_secret],
  },
  assistant: { llm_provider: (it) => it.llm_provider, tag: (it) => it.tags },
  automation_rule: {
    ...ACTIONS,
    conversation_field: (it) => [
      ...ACTIONS.conversation_field(it),
      it.trigger.type === "field_changed" ? it.trigger.field : null,
    ],
    tag: (it) => [...ACTIONS.tag(it), it.trigger.type === "tag_added" ? it.trigger.tag : null],
  },
  bot: {
    ...oneSecret,
    flow: (it) => it.flow,
    ai_agent: (it) => it.ai_agent,
    queue: (it) => [it.handoff_queue, ...(it.queues ?? [])],
  },
  call_campaign: { voice_line: (it) => it.line, queue: (it) => it.queue },
  campaign: { channel: (it) => it.account, customer_field: (it) => it.consent_field, queue: (it) => it.queue },
  canned_response: inQueues,
  channel: {
    secret: ({ http, email, push, driver }) => [
      ...Object.values(http?.secrets ?? driver?.secrets ?? {}),
      ...[email?.dkim ?? []].flat().map(({ secret }) => secret),
      email?.password,
      email?.oauth?.client_secret,
      push?.key,
      push?.fcm?.service_account,
      push?.apns?.key,
    ],
  },
  disposition: inQueues,
  flow: {
    secret: (it) => [
      ...Object.values(it.secrets ?? {}),
      ...it.steps.map((step) => step.http_request?.oauth?.client_secret),
    ],
    channel: (it) => it.steps.map((step) => step.send_message?.account),
    queue: (it) =>
      it.steps.map(
        (step) => (step.handoff ?? step.check_queue ?? step.callback ?? step.voicemail ?? step.send_message)?.queue,
      ),
  },
  help_center: { widget: (it) => it.widget },
  integration: { secret: (it) => [...Object.values(it.secrets ?? {}), it.oauth?.client_secret] },
  llm_provider: { secret: (it) => it.key },
  macro: ACTIONS,
  mcp_server: { secret: (it) => [it.key, it.oauth?.client_secret] },
  report_schedule: { channel: (it) => it.mailbox, queue: (it) => it.queue, team: (it) => it.team },
  retention_rule: inQueues,
  sampling_rule: { scorecard: (it) => it.scorecard },
  stream: { secret: (it) => [it.secret, it.client_key] },
  survey: { ...inQueues, campaign: (it) => it.delayed?.campaign },
  team: inQueues,
  transcription_rule: { llm_provider: (it) => it.provider },
  voice_line: {
    ...oneSecret,
    flow: ({ ivr }) => [ivr?.flow, ...Object.values(ivr?.numbers ?? {})],
    llm_provider: (it) => [it.transcribe_with, it.speak_with],
    queue: (it) => [it.voicemail?.queue, ...(it.outbound?.queues ?? []).map(({ queue }) => queue)],
  },
  webhook: {
    secret: (it) => [...it.secrets, ...(it.headers ?? []).map(({ secret }) => secret), it.oauth?.client_secret],
  },
  webrtc: oneSecret,
  widget: {
    channel: (it) => it.push_channel,
    segment: (it) => it.proactive_messages?.flatMap(({ segments = [] }) => segments),
  },
} satisfies { [K in Kind]?: References<Resource<K>> };

/** Starts a search in each kind of resource that can refer to `target`, for the titles of those that do. */
export function dependentsOf(target: Target) {
  return (Object.keys(REFERENCES) as (keyof typeof REFERENCES)[]).flatMap((kind) => {
    const read = (REFERENCES[kind] as References<never>)[target.kind];
    if (!read) return [];
    const names = fetchResourceList(kind).then((items) =>
      items
        .filter(({ resource }) => [read(resource as never)].flat().includes(target.name))
        .map(
          ({ name, resource }) => ("title" in resource && typeof resource.title === "string" && resource.title) || name,
        ),
    );
    return [{ kind, names }];
  });
}
