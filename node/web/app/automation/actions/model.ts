import type { Schemas } from "@kaiwa/sdk";
import {
  AlarmClock,
  Bell,
  CircleCheck,
  Flag,
  Layers,
  ListChecks,
  Lock,
  type LucideIcon,
  MessageSquarePlus,
  Reply,
  Tag,
  Tags,
  UserRound,
  UserRoundCheck,
  UserRoundX,
  UsersRound,
  Webhook,
} from "lucide-react";
import { actionLabel } from "@/conversation/transcript/events";
import { displayName, useNames } from "@/data";
import { t } from "@/i18n";
import { formatDuration, priorityLabel, statusLabel } from "@/ui";

export type Action = Schemas["AutomationAction"];
export type ActionType = Action["type"];
export type ActionOf<Type extends ActionType> = Extract<Action, { type: Type }>;

export const HOUR_MS = 3_600_000;

/** The actions in menu order. `initial` has exactly the required fields. */
export const ACTIONS: { [Type in ActionType]: { icon: LucideIcon; initial: ActionOf<Type>; only?: "rule" | "macro" } } =
  {
    reply: { icon: Reply, initial: { type: "reply", text: "" } },
    add_note: { icon: Lock, initial: { type: "add_note", text: "" } },
    add_tags: { icon: Tag, initial: { type: "add_tags", tags: [] } },
    remove_tags: { icon: Tags, initial: { type: "remove_tags", tags: [] } },
    set_priority: { icon: Flag, initial: { type: "set_priority", priority: 7 } },
    set_status: { icon: CircleCheck, initial: { type: "set_status", status: "resolved" } },
    snooze: { icon: AlarmClock, initial: { type: "snooze", duration_ms: 24 * HOUR_MS } },
    set_field: { icon: ListChecks, initial: { type: "set_field", field: "" } },
    assign_to_me: { icon: UserRoundCheck, initial: { type: "assign_to_me" }, only: "macro" },
    assign_agent: { icon: UserRound, initial: { type: "assign_agent", agent: "" } },
    assign_team: { icon: UsersRound, initial: { type: "assign_team", team: "" } },
    unassign: { icon: UserRoundX, initial: { type: "unassign" } },
    move_to_queue: { icon: Layers, initial: { type: "move_to_queue", queue: "" } },
    start_conversation: {
      icon: MessageSquarePlus,
      initial: { type: "start_conversation", account: "", queue: "", text: "" },
      only: "rule",
    },
    notify: { icon: Bell, initial: { type: "notify", recipients: [] }, only: "rule" },
    call_webhook: { icon: Webhook, initial: { type: "call_webhook", webhook: "" } },
  };

export { actionLabel };

/** Returns a function that describes an action in one line, such as "Set priority: High". `settingName` names webhooks. */
export function useActionText(settingName = displayName): (action: Action) => string {
  const { agentName, queueName } = useNames();
  function recipientName(recipient: Schemas["NotifyRecipient"]): string {
    if (recipient.type === "agent") return agentName(recipient.agent);
    return recipient.type === "team" ? displayName("team", recipient.team) : t(`automation.notify.${recipient.type}`);
  }
  function detail(action: Action): string | undefined {
    switch (action.type) {
      case "reply":
      case "add_note":
        return action.text;
      case "add_tags":
      case "remove_tags":
        return action.tags.map((tag) => displayName("tag", tag)).join(", ");
      case "set_priority":
        return priorityLabel(action.priority);
      case "set_status":
        return statusLabel(action.status);
      case "snooze":
        return formatDuration(action.duration_ms);
      case "set_field":
        return `${displayName("conversation_field", action.field)} = ${action.value ?? t("common.none")}`;
      case "assign_agent":
        return agentName(action.agent);
      case "assign_team":
        return displayName("team", action.team);
      case "move_to_queue":
        return queueName(action.queue);
      case "start_conversation":
        return [
          action.subject,
          action.text,
          displayName("channel", action.account),
          queueName(action.queue),
          action.consent_field,
          action.open && t("automation.start.open"),
        ]
          .filter(Boolean)
          .join(" · ");
      case "call_webhook":
        return settingName("webhook", action.webhook);
      case "notify":
        return [action.recipients.map(recipientName).join(", "), action.message].filter(Boolean).join(" · ");
      default:
        return undefined;
    }
  }
  return (action) => {
    const [label, value] = [actionLabel(action.type), detail(action)];
    return value ? t("inbox.filter.chip", { label, value }) : label;
  };
}

/** Checks that `value` fills in each field of `initial`. Returns messages by JSON pointer below `prefix`. */
export function requiredErrors(initial: object, value: object, prefix: string): Record<string, string> {
  const errors: Record<string, string> = {};
  for (const key of Object.keys(initial)) {
    const given = Reflect.get(value, key);
    const minimum = key === "duration_ms" ? 60_000 : 1000;
    if (!String(given ?? "").trim()) errors[`${prefix}/${key}`] = t("settings.required");
    else if (key.endsWith("_ms") && (given < minimum || given > 30 * 24 * HOUR_MS))
      errors[`${prefix}/${key}`] = t("automation.error.duration");
  }
  return errors;
}

/** Returns the errors in the `actions` of a rule or macro, by JSON pointer. */
export function actionErrors({ actions }: { actions: Action[] }): Record<string, string> {
  if (actions.length === 0) return { "/actions": t("automation.error.noActions") };
  return Object.assign(
    {},
    ...actions.map((action, index) => requiredErrors(ACTIONS[action.type].initial, action, `/actions/${index}`)),
  );
}

/** Lists actions for the history of a rule or macro. */
export const numberActions = (texts: string[]) =>
  texts.map((text, index): [string, string] => [t("automation.actionNumber", { number: index + 1 }), text]);

/** Returns a copy of `list` with one item at another position. */
export function move<Item>(list: readonly Item[], from: number, to: number): Item[] {
  return list.toSpliced(from, 1).toSpliced(to, 0, ...list.slice(from, from + 1));
}
