import { isEqual } from "@/forms";
import type { AuditRecord } from "../privacy/auditEvents";
import type { AgentSettings } from "./queries";

const ACTIONS = new Set([
  "put_agent",
  "remove_agent",
  "disable_agent",
  "enable_agent",
  "change_role",
  "change_teams",
  "lift_queue_limit",
  "change_email",
  "invite",
  "accept_invitation",
  "revoke_invitation",
  "revoke_sessions",
  "create_password_reset_link",
  "reset_second_factors",
  "issue_token",
  "update_profile",
  "link_sso",
  "unlink_sso",
]);

export const changesAnyone = ({ action }: AuditRecord) => ACTIONS.has(action);

/** A record without `agent` has the person's ID at the start of `to`. */
export const changesPerson = (record: AuditRecord, id: string) =>
  changesAnyone(record) && String(record.agent ?? record.to).startsWith(id);

/** Returns the settings that undo a change which is still in effect. The log has old values only for role and teams. */
export function undoOf({ action, from, to }: AuditRecord, current: AgentSettings): Partial<AgentSettings> | undefined {
  if (action === "change_role" && to === current.role) return { role: String(from) };
  if (action === "change_teams" && isEqual(to, current.teams ?? [])) return { teams: from as string[] };
  return undefined;
}
