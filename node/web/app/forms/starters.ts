/** What the list of each kind of resource shows before it has items: an explanation, and templates. */
import {
  Activity,
  AlarmClock,
  Bug,
  Building2,
  CalendarDays,
  CircleCheck,
  CreditCard,
  Crown,
  Frown,
  Gauge,
  GraduationCap,
  Hand,
  Hash,
  Hourglass,
  IdCard,
  Landmark,
  Languages,
  Lightbulb,
  ListChecks,
  type LucideIcon,
  Megaphone,
  MessageSquare,
  Package,
  Radio,
  Receipt,
  Rocket,
  Shuffle,
  Smile,
  Sparkles,
  Timer,
  Undo2,
  UserRoundCheck,
  Users,
  Wrench,
} from "lucide-react";
import { isMessageKey, language, type MessageKey, t } from "@/i18n";
import type { Kind, Resource } from "./resources";

type Suffix<Prefix extends string, Key = MessageKey> = Key extends `${Prefix}${infer Rest}` ? Rest : never;
type Id = Suffix<"settings.starterHint.">;

/** A template, which fills the form of a new resource. */
export interface Starter<K extends Kind> {
  id: string;
  icon: LucideIcon;
  title: string;
  hint: string;
  /** The permanent name of the new resource, which is shown as `title`. */
  name: string;
  resource: Partial<Resource<K>>;
}

type Fill<Value> = (texts: { title: string; hint: string }) => Value;
type Row<K extends Kind> = [id: Id, icon: LucideIcon, fill: Fill<Partial<Resource<K>>>, name?: string];

const DAY_MS = 86_400_000;
const text = (id: Suffix<"settings.starterText.">) => t(`settings.starterText.${id}`);
const described: Fill<{ description: string }> = ({ hint }) => ({ description: hint });
const category: Fill<Resource<"article_category">> = ({ title, hint }) => ({
  title: { [language]: title },
  description: { [language]: hint },
});
const dropdown = (id: Parameters<typeof text>[0]) => () => ({ choices: text(id).split(",") });
const comment = { name: "comment", type: "text" } as const;

// biome-ignore format: one row per template.
const ROWS: { [K in Kind]?: Row<K>[] } = {
  agent_status: [["coaching", GraduationCap, described], ["paperwork", ListChecks, described]],
  article_category: [["basics", Rocket, category], ["orders", Package, category], ["payments", Receipt, category]],
  assistant: [
    ["copilot", Sparkles, () => ({ suggestions: true, summaries: true, translation: true })],
    ["language", Languages, () => ({ detect_language: true })],
  ],
  campaign: [
    ["announcement", Megaphone, () => ({ text: text("announcement") })],
    ["reminder", AlarmClock, () => ({ text: text("reminder") })],
  ],
  canned_response: [
    ["welcome", Hand, () => ({ text: text("welcome") })],
    ["checking", Hourglass, () => ({ text: text("checking") })],
    ["closing", CircleCheck, () => ({ text: text("closing") })],
  ],
  conversation_field: [
    ["order", Hash, ({ title }) => ({ description: title }), "order_number"],
    ["reason", ListChecks, dropdown("reason"), "reason"],
  ],
  customer_field: [
    ["plan", Crown, dropdown("plan"), "plan"],
    ["account", IdCard, ({ title }) => ({ description: title }), "account_number"],
  ],
  disposition: [["answered", CircleCheck, described], ["refunded", Undo2, described], ["silent", Hourglass, described]],
  macro: [
    ["resolve", CircleCheck, ({ title }) => ({ title, actions: [{ type: "reply", text: text("closing") }, { type: "set_status", status: "resolved" }] })],
    ["tomorrow", AlarmClock, ({ title }) => ({ title, actions: [{ type: "reply", text: text("tomorrow") }, { type: "snooze", duration_ms: DAY_MS }] })],
    ["take", UserRoundCheck, ({ title }) => ({ title, actions: [{ type: "assign_to_me" }, { type: "set_priority", priority: 9 }] })],
  ],
  redaction_rule: [
    ["cards", CreditCard, () => ({ card_numbers: true })],
    ["iban", Landmark, () => ({ card_numbers: undefined, pattern: String.raw`\b[A-Z]{2}\d{2}(?: ?[A-Z0-9]{4}){3,7}(?: ?[A-Z0-9]{1,3})?\b` })],
    ["ssn", IdCard, () => ({ card_numbers: undefined, pattern: String.raw`\b\d{3}-\d{2}-\d{4}\b` })],
  ],
  report_schedule: [
    ["weekly", CalendarDays, () => ({ report: "overview", frequency: "weekly" })],
    ["dailySla", Timer, () => ({ report: "sla", frequency: "daily" })],
    ["monthly", Users, () => ({ report: "agents", frequency: "monthly" })],
  ],
  retention_rule: [
    ["oneYear", CalendarDays, () => ({ retention_days: 365 })],
    ["sevenYears", Landmark, () => ({ retention_days: 2557 })],
  ],
  sampling_rule: [
    ["random", Shuffle, ({ title }) => ({ title, percent: 5 })],
    ["lowRatings", Frown, ({ title }) => ({ title, percent: 100, conditions: { all: [{ field: "rating", operator: "at_most", values: ["2"] }] } })],
  ],
  segment: [
    ["atRisk", Frown, ({ title }) => ({ title, conditions: { all: [{ field: "trusted.churn_risk", operator: "at_least", values: ["50"] }] } })],
  ],
  stream: [
    ["kafka", Radio, () => ({ broker: "kafka", topic: "kaiwa" })],
    ["nats", Radio, () => ({ broker: "nats", topic: "kaiwa" })],
  ],
  survey: [
    ["csat", Smile, () => ({ questions: [{ name: "satisfaction", type: "satisfaction" }, comment] })],
    ["nps", Gauge, () => ({ questions: [{ name: "recommend", type: "nps" }, comment] })],
  ],
  tag: [["bug", Bug, described], ["idea", Lightbulb, described], ["complaint", Frown, described]],
  team: [["frontLine", MessageSquare, described], ["specialists", Wrench, described], ["sales", Building2, described]],
  webhook: [
    ["lifecycle", Activity, () => ({ types: ["conversation.started", "conversation.closed"] })],
    ["ratings", Smile, () => ({ types: ["conversation.rated"] })],
    ["contacts", Users, () => ({ types: ["customer.changed"] })],
  ],
};

/** Returns the templates of a kind, in the user's language. */
export function startersOf<K extends Kind>(kind: K): Starter<K>[] {
  const rows: Row<K>[] = ROWS[kind] ?? [];
  return rows.map(([id, icon, fill, name]) => {
    const texts = { title: t(`settings.starter.${id}`), hint: t(`settings.starterHint.${id}`) };
    return { id, icon, ...texts, name: name ?? texts.title, resource: fill(texts) };
  });
}

/** Returns the heading and the explanation of an empty list, if the catalog has them. */
export function emptyTextsOf(kind: Kind): { title?: string; hint?: string } {
  const optional = (key: string) => (isMessageKey(key) ? t(key) : undefined);
  return { title: optional(`settings.none.${kind}`), hint: optional(`settings.noneHint.${kind}`) };
}
