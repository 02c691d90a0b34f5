import { CircleCheck, Flag, Frown, type LucideIcon, MailCheck, Moon, ShoppingCart, Timer } from "lucide-react";
import { t } from "@/i18n";
import { HOUR_MS } from "../actions/model";
import type { Rule } from "./model";

type TemplateId = "acknowledge" | "keywords" | "afterHours" | "inactive" | "sla" | "rating" | "cart";

function template(id: TemplateId, icon: LucideIcon, rule: Omit<Rule, "title">) {
  return {
    id,
    icon,
    about: t(`automation.template.${id}.about`),
    rule: { ...rule, title: t(`automation.template.${id}`) },
  };
}

/** Returns the starting points for a new rule. */
export function ruleTemplates() {
  const words = t("automation.template.keywords.words").split(",");
  return [
    template("acknowledge", MailCheck, {
      trigger: { type: "conversation_created" },
      conditions: { all: [{ field: "channel", operator: "is", values: ["email"] }] },
      actions: [{ type: "reply", text: t("automation.template.acknowledge.text", { number: "{{ number }}" }) }],
    }),
    template("keywords", Flag, {
      trigger: { type: "conversation_created" },
      conditions: { any: ["subject", "message"].map((field) => ({ field, operator: "contains", values: words })) },
      actions: [{ type: "set_priority", priority: 7 }],
    }),
    template("afterHours", Moon, {
      trigger: { type: "conversation_created" },
      conditions: {
        all: [
          { field: "business_hours", operator: "is", values: ["closed"] },
          { field: "channel", operator: "is", values: ["email"] },
        ],
      },
      actions: [{ type: "reply", text: t("automation.template.afterHours.text") }],
    }),
    template("inactive", CircleCheck, {
      trigger: { type: "elapsed", since: "agent_reply", after_ms: 72 * HOUR_MS },
      conditions: { all: [{ field: "status", operator: "is", values: ["pending"] }] },
      actions: [
        { type: "reply", text: t("automation.template.inactive.text") },
        { type: "set_status", status: "resolved" },
      ],
    }),
    template("sla", Timer, { trigger: { type: "sla_warning" }, actions: [{ type: "set_priority", priority: 9 }] }),
    template("rating", Frown, {
      trigger: { type: "rated" },
      conditions: { all: [{ field: "rating", operator: "at_most", values: ["2"] }] },
      actions: [
        { type: "add_tags", tags: [] },
        { type: "add_note", text: t("automation.template.rating.text") },
      ],
    }),
    template("cart", ShoppingCart, {
      trigger: { type: "event", event_type: "cart.abandoned" },
      conditions: { all: [{ field: "event.data.total", operator: "at_least", values: ["100"] }] },
      actions: [
        {
          type: "start_conversation",
          account: "",
          queue: "",
          subject: t("automation.template.cart.subject"),
          text: t("automation.template.cart.text"),
        },
      ],
    }),
  ];
}
