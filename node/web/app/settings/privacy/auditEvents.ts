import { displayName } from "@/data";
import { kindName } from "@/forms/kinds";
import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui";
import { roleName } from "../people/access";

export const CATEGORIES = ["signIn", "access", "settings", "conversations", "workforce", "data"] as const;

/** A line of the audit log. The other fields depend on the action. */
export interface AuditRecord extends Record<string, unknown> {
  number: number;
  at_ms: number;
  by: string | null;
  action: string;
}

/** Names the `by` of a record. */
export function actorName(by: string | null, agentName: (id: string) => string): string {
  if (!by) return t("audit.by.system");
  if (by.startsWith("agt_")) return agentName(by);
  const [, isApiKey, name] = /^admin (api_key:)?(.*)/.exec(by) ?? [];
  if (name === undefined) return t("audit.by.customer");
  return isApiKey ? t("audit.by.key", { name: displayName("api_key", name) }) : t("audit.by.operator", { name });
}

function detailOf({ action, from, to }: AuditRecord): string | undefined {
  if (action === "change_role") return [from, to].map((role) => roleName(String(role))).join(" → ");
  if (action === "change_teams")
    return [from, to]
      .map(
        (teams) =>
          [teams ?? []]
            .flat()
            .map((team) => displayName("team", String(team)))
            .join(", ") || t("common.none"),
      )
      .join(" → ");
  // Several routes share an action, so the record names the request.
  if (typeof to === "string" && /^[A-Z]+ \//.test(to)) return to.replace("/v1/admin/tenants/{tenant}", "…");
  return action.startsWith("sign_in") ? / from (\S+)$/.exec(String(to))?.[1] : undefined;
}

/** Words a record. An action's message is `CATEGORY.ACTION` in the catalog, and an unknown action shows its name. */
export function describeRecord(record: AuditRecord, agentName: (id: string) => string) {
  const { action } = record;
  const category = CATEGORIES.find((id) => isMessageKey(`audit.${id}.${action}`));
  const key = `audit.${category}.${action}`;
  let name = String(record.name ?? record.skill ?? record.agent ?? record.to ?? "");
  if (name.startsWith("agt_")) name = agentName(name);
  if (action.endsWith("_api_key")) name = /\((.*)\)/.exec(name)?.[1] ?? name;
  let kind = String(record.kind);
  // The target is a kind and a name in backticks.
  const reviewed = action === "confirm_access" && /^(.+?) `(.*)`$/.exec(name);
  if (reviewed) [kind, name] = [String(reviewed[1]).toLowerCase().replaceAll(" ", "_"), String(reviewed[2])];
  const renamed = kind === "display_name" && /^(.+?)\/(.*)$/.exec(name);
  if (renamed) [kind, name] = [String(renamed[1]), String(renamed[2])];
  // The target is a conversation and a grant, whose ID is an agent's or starts with its type.
  const grant = action.endsWith("_grant") ? (name.split(" ")[1] ?? "") : "";
  if (grant.startsWith("agt_")) name = agentName(grant);
  const values = {
    name,
    kind: kindName(kind),
    type: grant.split(/[-_]/)[0] || kind,
    removed: String(record.removed),
    contacts: Number(record.customers ?? 0),
  };
  return {
    record,
    category,
    actor: actorName(record.by, agentName),
    text: renamed ? t("audit.renamed", values) : isMessageKey(key) ? t(key, values) : humanize(action),
    detail: detailOf(record),
  };
}

export type AuditEvent = ReturnType<typeof describeRecord>;
