import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import type { useNames } from "./settings";

/** Returns the name of the person, API key or rule that caused a transcript entry. */
export function actorName(actor: Schemas["EntryActor"], names: ReturnType<typeof useNames>, customer: string): string {
  if (actor.role === "agent") return names.agentName(actor.agent);
  if (actor.role === "api_key") return names.displayName("api_key", actor.api_key);
  if (actor.role === "rule") return t("conversation.automation.rule", { title: actor.title });
  return actor.role === "customer" ? customer : t("conversation.system");
}
