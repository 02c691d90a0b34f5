/** The settings that refer to something, and so prevent its deletion. The server finds them. */
import type { Schemas } from "@kaiwa/sdk";
import { api, getSession, unwrap } from "@/data";
import { editPath } from "@/navigation/location";
import type { Kind } from "./resources";

/** Something that can be deleted. `name` is the ID of a queue, a calendar or an agent. */
export interface Target {
  kind: Kind | "queue" | "calendar" | "skill" | "sla" | "agent";
  name: string;
}

type Dependent = Schemas["Dependent"];

/** Nothing refers to these, and their editors may lack the permission to ask. */
const NEVER_USED: string[] = ["blocklist", "redaction_rule", "retention_rule"];
const POLICY_PARTS: string[] = ["queue", "calendar", "skill", "sla", "routing_rule"];

/** The pages whose editor is `edit?name=NAME`. */
export const EDITORS: Partial<Record<string, string>> = {
  agent_status: "/settings/agent-statuses",
  ai_tool: "/settings/ai-tools",
  article_category: "/knowledge/categories",
  assistant: "/settings/assistants",
  automation_rule: "/automation/rules",
  bot: "/automation/bots",
  call_campaign: "/automation/call-campaigns",
  campaign: "/automation/campaigns",
  canned_response: "/settings/canned-responses",
  channel: "/settings/channels",
  conversation_field: "/settings/conversation-fields",
  customer_field: "/settings/contact-fields",
  disposition: "/settings/dispositions",
  integration: "/settings/integrations",
  llm_provider: "/settings/ai-providers",
  macro: "/automation/macros",
  mcp_server: "/settings/mcp-servers",
  report_schedule: "/reports/schedules",
  retention_rule: "/settings/retention",
  role: "/settings/roles",
  scorecard: "/quality/scorecards",
  segment: "/settings/segments",
  stream: "/settings/streams",
  survey: "/settings/surveys",
  tag: "/settings/tags",
  team: "/settings/teams",
  transcription_rule: "/settings/transcription",
  voice_line: "/settings/phone-lines",
  webhook: "/settings/webhooks",
  widget: "/settings/widgets",
};

/** The pages that only list a kind, because its editor has no URL by name. */
export const LISTS: Partial<Record<string, string>> = {
  ai_agent: "/settings/ai-agents",
  flow: "/automation/bots",
  help_center: "/knowledge/help-center",
  redaction_rule: "/settings/redaction",
  retention_policy: "/settings/retention",
  routing_rule: "/automation/routing",
  sampling_rule: "/quality/sampling",
  secret: "/settings/credentials",
  sla: "/settings/slas",
  webrtc: "/settings/calls",
};

/** Returns the page on which a setting is changed, if it is known. */
export function pathOf({ kind, name, id }: Pick<Dependent, "kind" | "name"> & Partial<Dependent>): string | undefined {
  // The server omits the name of a setting that the user may not read.
  if (!name) return undefined;
  if (kind === "view") return `/inbox/${id}`;
  const base = EDITORS[kind];
  return base ? editPath(base, name) : LISTS[kind];
}

/** Omits people, who have a count of their own, and the references within the routing policy, which its draft knows. */
export async function fetchDependents(target: Target): Promise<Dependent[]> {
  if (NEVER_USED.includes(target.kind)) return [];
  const params = { path: { tenant: getSession().tenant, ...target } };
  const { dependents } = await unwrap(api.GET("/v1/admin/tenants/{tenant}/dependents/{kind}/{name}", { params }));
  const isInDraft = (kind: string) => POLICY_PARTS.includes(target.kind) && POLICY_PARTS.includes(kind);
  return dependents.filter(({ kind }) => kind !== "agent" && !isInDraft(kind));
}
