import { ArrowDown, ArrowUp } from "lucide-react";
import { useConditionText } from "@/conditions";
import { Excerpt, ItemTable, type Scope } from "@/forms";
import { t } from "@/i18n";
import { type Classification, effectiveFallback, nameOf, type Policy, type Rule } from "@/settings/policy";
import { CLASSIFICATION_DEFAULTS } from "@/settings/policy/definitions";
import styles from "@/settings/policy/Policy.module.css";
import { priorityName, queueNames } from "@/settings/policy/setting";
import { Badge, IconButton } from "@/ui";
import { shareOf } from "./RuleFields";

function Summary({ rule }: { rule: Rule }) {
  const parts = [useConditionText(rule.conditions), rule.when];
  return parts.filter(Boolean).join(" · ") || t("conditions.empty");
}

function Destination({ value, share, policy }: { value: Classification; share?: string; policy: Policy }) {
  const { queues, priority = CLASSIFICATION_DEFAULTS.priority, required = [] } = value;
  const details = [
    share,
    priority !== CLASSIFICATION_DEFAULTS.priority && priorityName(priority),
    ...required.map(({ skill }) => skill),
  ];
  return (
    <div>
      {queueNames(queues, policy)}
      <Excerpt>{details.filter(Boolean).join(" · ")}</Excerpt>
    </div>
  );
}

/** The rules in evaluation order, followed by the fallback. With `base`, each row links to its editor. */
export function RuleList({ form, base }: { form: Scope<Policy>; base?: string }) {
  const policy = form.value;
  const { rules } = policy;
  const fallback = effectiveFallback(policy);

  function name(index: number) {
    const rule = rules[index];
    return (
      <>
        {rule ? `${index + 1}. ${nameOf(rule)}` : t("policy.subject.fallback")}
        <Excerpt>{rule ? <Summary rule={rule} /> : t("policy.fallback.summary")}</Excerpt>
      </>
    );
  }
  function destination(index: number) {
    const rule = rules[index];
    if (!rule)
      return fallback ? (
        <Destination value={fallback} policy={policy} />
      ) : (
        <Badge tone="warning">{t("policy.metric.turned_away")}</Badge>
      );
    return [...rule.parts.entries()].map(([position, { classification, weight }]) => (
      <Destination
        key={position}
        value={classification}
        share={rule.parts.length > 1 ? shareOf(rule, weight) : undefined}
        policy={policy}
      />
    ));
  }
  function arrows(index: number) {
    const rule = rules[index];
    if (!rule || !form.canEdit || rules.length < 2) return null;
    const move = (by: number) => form.patch({ rules: rules.toSpliced(index, 1).toSpliced(index + by, 0, rule) });
    return (
      <div className={styles.rowActions}>
        <IconButton
          size="sm"
          icon={ArrowUp}
          label={t("policy.moveUp")}
          isDisabled={index === 0}
          onPress={() => move(-1)}
        />
        <IconButton
          size="sm"
          icon={ArrowDown}
          label={t("policy.moveDown")}
          isDisabled={index === rules.length - 1}
          onPress={() => move(1)}
        />
      </div>
    );
  }
  // A key that follows the rule keeps the focus on it as it moves. Names can be missing or repeated in a draft.
  const keyOf = (index: number) =>
    rules.findIndex(({ name }) => name === rules[index]?.name) === index ? `:${rules[index]?.name}` : index;
  return (
    <ItemTable
      label={t("policy.order.rules")}
      items={[...rules.keys(), rules.length]}
      rowKey={keyOf}
      href={(index) => base && `${base}/${rules[index] ? index : "fallback"}`}
      columns={[
        { label: t("policy.rule"), cell: name },
        { label: t("policy.rule.destination"), cell: destination },
        { label: "", cell: arrows, isCompact: true },
      ]}
    />
  );
}
