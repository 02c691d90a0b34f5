import { use } from "react";
import { useChannelAccounts } from "@/conversation/queries";
import { displayName, namedChoices, useDirectory, useResources } from "@/data";
import { isMessageKey, loadCatalog, t } from "@/i18n";
import {
  ChannelIcon,
  channelLabel,
  humanize,
  type PickerItem,
  PRIORITIES,
  PriorityIcon,
  priorityLabel,
  statusLabel,
} from "@/ui";
import { EQUALITY, type Operator, ORDERING, PRESENCE, SUBSTRING, type Usage } from "./model";

/** A field that conditions can test. The server's rules are in `routing/src/conditions/validate.rs`. */
export interface FieldDefinition extends PickerItem {
  /** The field's name. One that ends with a dot is a prefix, which the user completes. */
  id: string;
  /** The first one is the default. */
  operators: Operator[];
  /** The possible values. Without them, the user types text. */
  choices?: PickerItem[];
  /** Defaults to all. */
  usages?: Usage[];
}

const OPTIONAL = [...EQUALITY, ...PRESENCE];
const AFTER_ROUTING: Usage[] = ["sla", "automation", "view"];
const WHILE_HANDLED: Usage[] = ["automation", "view"];
const RULES: Usage[] = ["routing", "sla", "automation"];
const CONTACT_FIELDS = ["job_title", "location", "tags"] as const;
const ABOUT_CONTACT = /^(company|email|contact|field|trusted)\b/;

let catalog: Promise<void> | undefined;

/** Returns all fields with the workspace's values. Suspends until the message catalog has loaded. */
export function useFields(usage?: Usage): FieldDefinition[] {
  if (catalog || !isMessageKey("conditions.add")) {
    catalog ??= loadCatalog("conditions");
    use(catalog);
  }
  const { agents = [], teams = [], queues = [] } = useDirectory().data ?? {};
  const accounts = useChannelAccounts().data ?? [];
  const tags = useResources("tag").data ?? [];
  const isSegment = usage === "segment";
  const fieldKind = isSegment ? "customer_field" : "conversation_field";
  const customFields = useResources(fieldKind).data ?? [];

  const named = ({ name }: { name: string }) => ({ id: name, label: name });
  const channels = new Set(["web_chat", "email", "voice", "voicemail", ...accounts.map(({ channel }) => channel)]);
  // The search index matches only whole values.
  const extend = (more: Operator[]) => (usage === "view" ? OPTIONAL : [...EQUALITY, ...more, ...PRESENCE]);
  const text = [...SUBSTRING, ...OPTIONAL];
  const untyped = extend([...SUBSTRING, ...ORDERING]);
  const section = (title: string, fields: FieldDefinition[]) => fields.map((field) => ({ ...field, section: title }));
  const fields = [
    ...section(t("conditions.section.conversation"), [
      { id: "subject", label: t("conditions.field.subject"), operators: text, usages: RULES },
      { id: "message", label: t("conditions.field.message"), operators: text, usages: ["routing", "automation"] },
      {
        id: "channel",
        label: t("inbox.filter.channel"),
        operators: EQUALITY,
        choices: [...channels].map((id) => ({ id, label: channelLabel(id), leading: <ChannelIcon channel={id} /> })),
      },
      {
        id: "priority",
        label: t("inbox.filter.priority"),
        operators: [...EQUALITY, ...ORDERING],
        usages: AFTER_ROUTING,
        choices: PRIORITIES.map((priority) => ({
          id: String(priority),
          label: priorityLabel(priority),
          leading: <PriorityIcon priority={priority} />,
        })),
      },
      { id: "tag", label: t("inbox.filter.tag"), operators: OPTIONAL, choices: namedChoices("tag", tags) },
      {
        id: "status",
        label: t("inbox.filter.status"),
        operators: EQUALITY,
        usages: WHILE_HANDLED,
        choices: (["open", "pending", "snoozed", "resolved"] as const).map((id) => ({ id, label: statusLabel(id) })),
      },
      {
        id: "queue",
        label: t("inbox.filter.queue"),
        operators: EQUALITY,
        usages: AFTER_ROUTING,
        choices: queues.map(({ queue, name }) => ({ id: queue, label: name })),
      },
      {
        id: "team",
        label: t("inbox.filter.team"),
        operators: OPTIONAL,
        usages: AFTER_ROUTING,
        choices: namedChoices("team", teams),
      },
      {
        id: "assignee",
        label: t("inbox.filter.assignee"),
        operators: OPTIONAL,
        usages: WHILE_HANDLED,
        choices: [
          ...(usage === "automation" ? [] : [{ id: "me", label: t("inbox.filter.me") }]),
          ...agents.map(({ agent, name }) => ({ id: agent, label: name })),
        ],
      },
      {
        id: "attribute.mailbox",
        label: t("conditions.field.mailbox"),
        operators: EQUALITY,
        choices: namedChoices(
          "channel",
          accounts.filter(({ email }) => email),
        ),
      },
      {
        id: "sla",
        label: t("conditions.field.sla"),
        operators: OPTIONAL,
        usages: WHILE_HANDLED,
        choices: (["on_track", "at_risk", "breached"] as const).map((id) => ({ id, label: t(`conditions.sla.${id}`) })),
      },
      {
        id: "rating",
        label: t("conditions.field.rating"),
        operators: [...EQUALITY, ...ORDERING, ...PRESENCE],
        usages: WHILE_HANDLED,
        choices: [..."12345"].map((name) => named({ name })),
      },
      {
        id: "business_hours",
        label: t("conditions.field.businessHours"),
        description: t("conditions.hint.businessHours"),
        operators: ["is"],
        usages: ["automation"],
        choices: (["open", "closed"] as const).map((id) => ({ id, label: t(`conditions.hours.${id}`) })),
      },
    ]),
    ...section(t("conditions.section.customer"), [
      { id: "company", label: t("conditions.field.company"), operators: OPTIONAL },
      { id: "email", label: t("conditions.field.email"), operators: extend(SUBSTRING), usages: [...RULES, "segment"] },
      {
        id: "contact",
        label: t("conditions.field.contact"),
        operators: isSegment ? [...PRESENCE, ...EQUALITY] : EQUALITY,
      },
      {
        id: "trusted.churn_risk",
        label: t("conditions.field.churnRisk"),
        description: t("conditions.hint.churnRisk"),
        operators: ["at_least", "greater_than", "at_most", "less_than"],
        usages: ["routing"],
      },
      ...(isSegment ? CONTACT_FIELDS : []).map((name) => ({
        id: `field.${name}`,
        label: t(`contacts.field.${name}`),
        operators: extend(SUBSTRING),
      })),
    ]),
    ...section(
      t("conditions.section.custom"),
      customFields.map(({ name, resource: { type, choices } }) => {
        const field = { id: `field.${name}`, label: displayName(fieldKind, name), operators: OPTIONAL };
        if (type === "bool")
          return {
            ...field,
            choices: [
              { id: "true", label: t("common.yes") },
              { id: "false", label: t("common.no") },
            ],
          };
        if (choices?.length) return { ...field, choices: choices.map((choice) => named({ name: choice })) };
        return { ...field, operators: extend(type === "number" ? ORDERING : SUBSTRING) };
      }),
    ),
    ...section(t("conditions.section.data"), [
      {
        id: "event.",
        label: t("conditions.field.event"),
        description: t("conditions.hint.event"),
        operators: untyped,
        usages: ["automation"],
      },
      {
        id: "attribute.",
        label: t("conditions.field.attribute"),
        description: t("conditions.hint.attribute"),
        operators: untyped,
      },
      {
        id: "trusted.",
        label: t("conditions.field.trusted"),
        description: t("conditions.hint.trusted"),
        operators: untyped,
      },
    ]),
  ];
  return isSegment ? fields.filter(({ id }) => ABOUT_CONTACT.test(id)) : fields;
}

export const isPrefix = ({ id }: FieldDefinition): boolean => id.endsWith(".");

/** Returns the definition of a field. A custom field that was deleted gets a generic one. */
export function definitionOf(fields: FieldDefinition[], name: string): FieldDefinition {
  const known = fields.find((field) => (isPrefix(field) ? name.startsWith(field.id) : name === field.id));
  return known ?? { id: name, label: humanize(name.replace(/^field\./, "")), operators: OPTIONAL };
}

/** Returns the display text of a value. The ID of a deleted agent, queue or company is not shown. */
export function valueLabel({ id, choices }: FieldDefinition, value: string): string {
  const isId = ["queue", "assignee", "company"].includes(id);
  return choices?.find((choice) => choice.id === value)?.label ?? (isId ? t("common.unknown") : value);
}
