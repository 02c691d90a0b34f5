import type { Permission } from "@kaiwa/sdk";
import { useSession } from "@/data";
import type { Kind } from "./resources";

/** A resource that can send conversations to another system also needs the permission to read them. */
const WITH_DESTINATION: Permission[] = ["settings:write", "events:read"];

/** The permissions that saving needs, unless it is `settings:write` alone. */
const WRITE_PERMISSIONS: Partial<Record<Kind, Permission[]>> = {
  agent_status: ["content:write"],
  ai_tool: WITH_DESTINATION,
  article: ["content:write"],
  article_category: ["content:write"],
  blocklist: ["blocklist:write"],
  bot: WITH_DESTINATION,
  canned_response: ["content:write"],
  channel: WITH_DESTINATION,
  disposition: ["content:write"],
  flow: WITH_DESTINATION,
  integration: WITH_DESTINATION,
  llm_provider: WITH_DESTINATION,
  macro: ["content:write"],
  mcp_server: WITH_DESTINATION,
  retention_policy: ["data:erase"],
  retention_rule: ["data:erase"],
  role: ["members:write"],
  sampling_rule: ["quality:manage"],
  scorecard: ["quality:manage"],
  stream: WITH_DESTINATION,
  tag: ["content:write"],
  team: ["members:write"],
  voice_line: WITH_DESTINATION,
  webhook: WITH_DESTINATION,
};

/** The kinds that a member whom teams limit can change. Every other kind acts on all queues. */
const OPEN_TO_TEAMS: Kind[] = [
  "agent_status",
  "article",
  "article_category",
  "canned_response",
  "disposition",
  "macro",
  "role",
  "scorecard",
  "tag",
  "team",
];

/** Returns whether the user can save resources of a kind, or the `saved` one if it is given. */
export function useCanWrite(kind: Kind, saved?: unknown): boolean {
  const { permissions, all_queues, queues: own } = useSession();
  const hasQueuesField = kind === "canned_response" || kind === "disposition";
  const listed = (hasQueuesField && (saved as { queues?: string[] } | undefined)?.queues) || [];
  const isInScope = all_queues || (OPEN_TO_TEAMS.includes(kind) && listed.every((queue) => own?.includes(queue)));
  if (kind === "report_schedule") {
    const has = (permission: Permission) => permissions.includes(permission);
    return isInScope && has("reports:read") && (has("settings:write") || has("content:write"));
  }
  const needed = WRITE_PERMISSIONS[kind] ?? ["settings:write"];
  return isInScope && needed.every((permission) => permissions.includes(permission));
}
