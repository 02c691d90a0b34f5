import type { Schemas } from "@kaiwa/sdk";
import { type Conditions, useConditionText } from "@/conditions";
import { useNames } from "@/data";
import { Actions, Diff, Hint, isEqual } from "@/forms";
import { t } from "@/i18n";
import { Badge, formatDuration } from "@/ui";
import { describeCalendar } from "../hours/schedule";
import { CLASSIFICATION, CLASSIFICATION_DEFAULTS, QUEUE, QUEUE_DEFAULTS, ROUTING } from "./definitions";
import { type Calendar, type Policy, type Queue, type Rule, SLA_TARGETS, type Subject, subjectsOf } from "./model";
import styles from "./Policy.module.css";
import { describeSettings, type Names, type Row } from "./setting";

const describeTarget = (value: unknown, names: Names) =>
  describeSettings(CLASSIFICATION, { ...CLASSIFICATION_DEFAULTS, ...(value as object) }, names);

function describeRule({ when = "", parts }: Rule, names: Names): Row[] {
  const rows = parts.flatMap(({ weight = 1, classification }, index) => {
    const rows = describeTarget(classification, names);
    if (parts.length === 1) return rows;
    rows.unshift([t("policy.field.weight"), String(weight)]);
    return rows.map(([label, text]): Row => [`${t("policy.rule.part", { number: index + 1 })}: ${label}`, text]);
  });
  return [[t("policy.rule.expression"), when], ...rows];
}

/** Formats a target without days, because 24 business hours are not one day. */
function formatTarget(ms: number): string {
  const [hours, rest] = [Math.floor(ms / 3_600_000), ms % 3_600_000];
  return [hours && t("ui.unit.hour", { count: hours }), rest && formatDuration(rest)].filter(Boolean).join(" ");
}

function describeSla(sla: Schemas["SlaPolicy"], { policy }: Names): Row[] {
  return [
    ...SLA_TARGETS.map((key): Row => [t(`policy.sla.${key}`), sla[key] ? formatTarget(sla[key]) : ""]),
    [t("policy.field.calendar"), policy.calendars[sla.calendar ?? ""]?.name ?? t("policy.alwaysOpen")],
    [t("policy.sla.warning_percent"), sla.warning_percent ? `${sla.warning_percent}%` : ""],
  ];
}

/** Lists the settings of a unit. With `isBrief`, a queue's defaults are left out. */
function useRows(subject: Subject | undefined, policy: Policy, isBrief = false): Row[] {
  const names = { policy, agentName: useNames().agentName };
  const value = subject?.value;
  const text = useConditionText((value as { conditions?: Conditions } | undefined)?.conditions);
  const conditions: Row = [t("policy.rule.conditions"), text || t("conditions.empty")];
  switch (subject?.part) {
    case "queues": {
      const defaults = new Map(isBrief ? describeSettings(QUEUE, QUEUE_DEFAULTS, names) : []);
      // What happens after hours is irrelevant to a queue that is always open.
      const { when_closed: _, ...alwaysOpen } = QUEUE;
      return describeSettings(
        (value as Queue).calendar ? QUEUE : alwaysOpen,
        { ...QUEUE_DEFAULTS, ...(value as object) },
        names,
      ).filter(([label, text]) => defaults.get(label) !== text);
    }
    case "calendars":
      return describeCalendar(value as Calendar);
    case "rules":
      return [conditions, ...describeRule(value as Rule, names)];
    case "slas":
      return [conditions, ...describeSla(value as Schemas["SlaPolicy"], names)];
    case "skills":
      return [[t("policy.skill.description"), value as string]];
    case "fallback":
      return value ? describeTarget(value, names) : [];
    case "routing":
      return describeSettings(ROUTING, value, names);
    default:
      return [];
  }
}

interface Versions {
  before: Policy;
  after: Policy;
}

function Change({ old, next, before, after }: Versions & { old?: Subject; next?: Subject }) {
  const removed = useRows(old, before);
  const added = useRows(next, after, !old);
  if (old && next && isEqual(removed, added)) return null;
  return (
    <li>
      <Actions>
        <strong>{(next ?? old)?.title}</strong>
        {!old && <Badge tone="success">{t("policy.added")}</Badge>}
        {!next && <Badge tone="danger">{t("policy.deleted")}</Badge>}
      </Actions>
      {next && [...removed, ...added].some(([, text]) => text) && (
        <Diff before={removed} after={added} describe={(rows) => rows} />
      )}
    </li>
  );
}

/** The differences between two policies, in the words of the pages that edit them. */
export function Changes({ before, after }: Versions) {
  // Rules and SLAs have no IDs, and their positions shift, so their names identify them.
  const index = (policy: Policy) =>
    new Map(
      subjectsOf(policy).map((subject) => [
        Array.isArray(policy[subject.part]) ? subject.title : `${subject.part}/${subject.key}`,
        subject,
      ]),
    );
  const [old, next] = [index(before), index(after)];
  const changed = [...new Set([...next.keys(), ...old.keys()])].filter(
    (key) => !isEqual(old.get(key)?.value, next.get(key)?.value),
  );
  const orders = (["rules", "slas"] as const).flatMap((part) => {
    const [from = [], to = []] = [before, after].map((policy) => policy[part].map(({ name }) => name));
    const isKept = from.filter((name) => to.includes(name)).every((name, position) => to[position] === name);
    return isKept ? [] : { part, from, to };
  });
  if (!changed.length && !orders.length) return <Hint>{t("policy.noChanges")}</Hint>;
  return (
    <ul aria-label={t("policy.changes")} className={styles.changes}>
      {changed.map((key) => (
        <Change key={key} old={old.get(key)} next={next.get(key)} before={before} after={after} />
      ))}
      {orders.map(({ part, from, to }) => (
        <li key={part}>
          <Diff before={from} after={to} describe={(names) => [[t(`policy.order.${part}`), names.join(", ")]]} />
        </li>
      ))}
    </ul>
  );
}
