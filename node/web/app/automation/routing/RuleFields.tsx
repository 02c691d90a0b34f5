import { Split, X } from "lucide-react";
import { ConditionBuilder } from "@/conditions";
import { Actions, Advanced, FieldRow, NumberField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { type Classification, effectiveFallback, type Policy, type Rule } from "@/settings/policy";
import { CLASSIFICATION, CLASSIFICATION_DEFAULTS } from "@/settings/policy/definitions";
import styles from "@/settings/policy/Policy.module.css";
import { controlsOf } from "@/settings/policy/setting";
import { Banner, Button, Card, Checkbox, formatNumber, IconButton, TextField } from "@/ui";

export const NEW_RULE: Rule = { name: "", parts: [{ weight: 1, classification: { queues: [] } }] };

/** Formats the share of a rule's conversations that a part with this weight receives. */
export function shareOf({ parts }: Rule, weight = 1): string {
  const total = parts.reduce((sum, part) => sum + (part.weight ?? 1), 0);
  return formatNumber(weight / (total || 1), { style: "percent" });
}

function Destination({ scope, policy }: { scope: Scope<Classification>; policy: Policy }) {
  const control = controlsOf(CLASSIFICATION, scope, policy, CLASSIFICATION_DEFAULTS);
  const { required = [], preferred = [], selectors = [], preferred_agent } = scope.value;
  return (
    <>
      <FieldRow>
        {control("queues")}
        {control("priority")}
      </FieldRow>
      <Advanced
        title={t("policy.rule.agents")}
        defaultOpen={Boolean(required.length || preferred.length || selectors.length || preferred_agent)}
      >
        {control("required")}
        {control("preferred")}
        {control("selectors")}
        {control("preferred_agent")}
      </Advanced>
    </>
  );
}

export function RuleFields({ form, index }: { form: Scope<Policy>; index: number }) {
  const rule = form.at("rules").at(index);
  const conditions = rule.at("conditions");
  const parts = rule.at("parts");
  const isSplit = parts.value.length > 1;
  return (
    <>
      <Card>
        <TextField
          isRequired
          autoFocus={!rule.value.name}
          autoComplete="off"
          label={t("common.name")}
          {...rule.text("name")}
        />
      </Card>
      <Card title={t("policy.rule.if")}>
        <ConditionBuilder
          usage="routing"
          disabled={!form.canEdit}
          errors={Object.fromEntries(conditions.errors.map(({ pointer, detail }) => [pointer, detail]))}
          value={conditions.value}
          onChange={conditions.set}
        />
        <Advanced title={t("policy.rule.advanced")} defaultOpen={Boolean(rule.value.when)}>
          <TextField
            multiline
            rows={2}
            className={styles.code}
            label={t("policy.rule.expression")}
            description={t("policy.rule.expression.hint")}
            {...rule.text("when")}
          />
        </Advanced>
      </Card>
      {[...parts.value.entries()].map(([position, { weight }]) => (
        <Card
          key={position}
          title={
            isSplit
              ? `${t("policy.rule.part", { number: position + 1 })} · ${shareOf(rule.value, weight)}`
              : t("policy.rule.then")
          }
          action={
            isSplit &&
            form.canEdit && (
              <IconButton
                size="sm"
                icon={X}
                label={t("common.remove")}
                onPress={() => parts.set(parts.value.toSpliced(position, 1))}
              />
            )
          }
        >
          {(isSplit || weight === 0) && (
            <NumberField isRequired min={0} label={t("policy.field.weight")} {...parts.at(position).field("weight")} />
          )}
          <Destination scope={parts.at(position).at("classification")} policy={form.value} />
        </Card>
      ))}
      {form.canEdit && (
        <Actions>
          <Button variant="ghost" icon={Split} onPress={() => parts.set([...parts.value, ...NEW_RULE.parts])}>
            {t("policy.rule.split")}
          </Button>
        </Actions>
      )}
    </>
  );
}

export function FallbackFields({ form }: { form: Scope<Policy> }) {
  const fallback = form.at("fallback");
  const effective = effectiveFallback(form.value);
  return (
    <Card>
      <Checkbox
        description={effective && !fallback.value && t("policy.fallback.implicit")}
        isDisabled={!form.canEdit}
        isSelected={Boolean(fallback.value)}
        onChange={(isOn) => fallback.set(isOn ? (effective ?? { queues: [] }) : null)}
      >
        {t("policy.fallback.enable")}
      </Checkbox>
      {fallback.value && <Destination scope={fallback as Scope<Classification>} policy={form.value} />}
      {!effective && <Banner tone="warning">{t("policy.finding.fallback_missing")}</Banner>}
    </Card>
  );
}
