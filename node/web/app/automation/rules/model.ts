import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { conditionErrors } from "@/conditions";
import { api, displayName, keys, unwrap } from "@/data";
import { inWorkspace } from "@/forms";
import { t } from "@/i18n";
import { formatDuration, statusLabel } from "@/ui";
import { actionErrors, HOUR_MS, requiredErrors } from "../actions/model";

export type Rule = Schemas["AutomationRule"];
export type Trigger = Rule["trigger"];

/** The triggers in menu order, each with exactly its required fields. */
export const TRIGGERS: { [Type in Trigger["type"]]: Extract<Trigger, { type: Type }> } = {
  conversation_created: { type: "conversation_created" },
  message_received: { type: "message_received" },
  elapsed: { type: "elapsed", since: "customer_message", after_ms: HOUR_MS },
  sla_warning: { type: "sla_warning" },
  sla_breached: { type: "sla_breached" },
  event: { type: "event", event_type: "" },
  agent_replied: { type: "agent_replied" },
  note_added: { type: "note_added" },
  assigned: { type: "assigned" },
  status_changed: { type: "status_changed" },
  priority_changed: { type: "priority_changed" },
  queue_changed: { type: "queue_changed" },
  tag_added: { type: "tag_added", tag: "" },
  field_changed: { type: "field_changed", field: "" },
  rated: { type: "rated" },
};

/** Returns the condition fields that a trigger does not supply. */
export function missingFields({ type }: Trigger): string[] {
  const hasText = ["conversation_created", "message_received", "agent_replied", "note_added", "rated"].includes(type);
  return [...(hasText ? [] : ["message"]), ...(type === "event" ? [] : ["event."])];
}

/** Avoids days, which a reader would take for working days. */
const formatBusinessTime = (ms: number) =>
  ms % HOUR_MS
    ? t("automation.businessMinutes", { count: ms / 60_000 })
    : t("automation.businessHours", { count: ms / HOUR_MS });

export function triggerText(trigger: Trigger): string {
  const label = t(`automation.trigger.${trigger.type}`);
  const about = (value: string) => t("inbox.filter.chip", { label, value });
  switch (trigger.type) {
    case "elapsed": {
      const format = trigger.calendar ? formatBusinessTime : formatDuration;
      return t(`automation.elapsed.${trigger.since}`, { duration: format(trigger.after_ms) });
    }
    case "event":
      return about([trigger.event_type, trigger.source].filter(Boolean).join(" · "));
    case "status_changed":
      return trigger.status ? about(statusLabel(trigger.status)) : label;
    case "tag_added":
      return about(trigger.tag && displayName("tag", trigger.tag));
    case "field_changed":
      return about(displayName("conversation_field", trigger.field));
    default:
      return label;
  }
}

/** Returns what is missing from a rule, by JSON pointer. */
export function ruleErrors(rule: Rule): Record<string, string> {
  return {
    ...requiredErrors(TRIGGERS[rule.trigger.type], rule.trigger, "/trigger"),
    ...conditionErrors(rule.conditions, "/conditions"),
    ...actionErrors(rule),
  };
}

/** Returns the run counts by the rule's name. A rule that has never run may be absent. */
export function useRuleStats() {
  return useQuery({
    queryKey: [...keys.settings, "automation-stats"],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/automation/stats", inWorkspace())),
    select: ({ rules }) => new Map(rules.map((stats) => [stats.name, stats])),
    staleTime: 0,
    refetchInterval: 10_000,
  }).data;
}
