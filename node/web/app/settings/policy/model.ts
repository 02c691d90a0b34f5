import type { Schemas } from "@kaiwa/sdk";
import { displayName } from "@/data";
import { type Impact, usedBy } from "@/forms";
import { locale, t } from "@/i18n";

export type Policy = Required<Schemas["PolicyBody"]>;
export type Queue = Schemas["QueueSettings"];
export type Calendar = Schemas["CalendarBody"];
export type Rule = Schemas["RuleBody"];
export type Classification = Schemas["ClassificationBody"];

export const EMPTY_POLICY: Policy = {
  skills: {},
  queues: {},
  calendars: {},
  rules: [],
  slas: [],
  fallback: null,
  routing: {},
};

/** The page that edits each part of the policy. */
export const POLICY_PATHS = {
  queues: "/settings/queues",
  skills: "/settings/skills",
  calendars: "/settings/business-hours",
  slas: "/settings/slas",
  rules: "/automation/routing",
  fallback: "/automation/routing/fallback",
  routing: "/settings/workspace",
} satisfies Record<keyof Policy, string>;
export const SIMULATION_PATH = "/automation/simulation";

export const nameOf = (item?: { name: string }) => item?.name || t("policy.untitled");

export const slaName = (sla?: { name: string }) => (sla?.name ? displayName("sla", sla.name) : nameOf(sla));

/** Lists queues or calendars in alphabetical order, in a form that pickers accept. */
export function choicesOf(items: Record<string, { name: string }>) {
  return Object.entries(items)
    .map(([id, item]) => ({ id, label: nameOf(item) }))
    .sort((a, b) => a.label.localeCompare(b.label, locale));
}

/** Returns where unmatched conversations go. A single queue without rules is an implicit fallback. */
export function effectiveFallback({ fallback, queues, rules }: Policy): Classification | null {
  const ids = Object.keys(queues);
  return fallback ?? (ids.length === 1 && !rules.length ? { queues: ids } : null);
}

/** A queue, a rule or another unit of the policy. */
export interface Subject {
  part: keyof Policy;
  /** The ID, the position in a list, or a skill's name. */
  key: string;
  title: string;
  href: string;
  value: unknown;
}

export function subjectsOf(policy: Policy): Subject[] {
  const subject = (part: keyof Policy, value: unknown, key = "", name = ""): Subject => ({
    part,
    key,
    value,
    title: t(`policy.subject.${part}`, { name }),
    href: key && part !== "skills" ? `${POLICY_PATHS[part]}/${key}` : POLICY_PATHS[part],
  });
  return [
    ...(["calendars", "queues", "rules", "slas"] as const).flatMap((part) =>
      Object.entries<{ name: string }>(policy[part]).map(([key, item]) =>
        subject(part, item, key, part === "slas" ? slaName(item) : nameOf(item)),
      ),
    ),
    ...Object.entries(policy.skills).map(([name, description]) =>
      subject("skills", description, name, displayName("skill", name)),
    ),
    subject("fallback", policy.fallback),
    subject("routing", policy.routing),
  ];
}

/** Returns the unit that contains a JSON Pointer. */
export function subjectAt(subjects: Subject[], pointer: string): Subject | undefined {
  const [, part, key] = pointer.split("/");
  return subjects.find((subject) => subject.part === part && (!subject.key || subject.key === key));
}

/** Lists the units that refer to the ID of a queue or calendar, or to a skill. They prevent its deletion. */
export function usersOf(policy: Policy, target: { id: string } | { skill: string }): Impact[] {
  const needle = "id" in target ? `"${target.id}"` : `"skill":${JSON.stringify(target.skill)}`;
  const refers = (value: unknown) => JSON.stringify(value ?? null).includes(needle);
  const rules = policy.rules.filter(refers).map(nameOf);
  return [
    ...usedBy("queue", Object.values(policy.queues).filter(refers).map(nameOf)),
    ...usedBy("routing_rule", refers(policy.fallback) ? [...rules, t("policy.subject.fallback")] : rules),
    ...usedBy("sla", policy.slas.filter(refers).map(slaName)),
  ];
}

export const SLA_TARGETS = [
  "first_response_ms",
  "next_response_ms",
  "resolution_ms",
  "periodic_update_ms",
  "team_time_ms",
] as const satisfies (keyof Schemas["SlaPolicy"])[];
