import { ConditionBuilder, ConditionSummary, conditionErrors, isEmpty } from "@/conditions";
import { ChoiceField, type EditorProps, FieldRow, Loaded, NumberField, ResourcePage, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, Checkbox, type OptionItem, TextField } from "@/ui";
import { formatScore } from "./model";

function RuleFields({ form, saved, scorecards }: EditorProps<"sampling_rule"> & { scorecards: OptionItem[] }) {
  const conditions = form.at("conditions");
  return (
    <>
      <Card>
        <FieldRow>
          <TextField isRequired autoFocus={!saved} maxLength={120} label={t("common.name")} {...form.text("title")} />
          <ChoiceField
            label={t("quality.scorecard")}
            description={scorecards.length ? undefined : t("quality.scorecard.empty")}
            items={scorecards}
            {...form.field("scorecard")}
          />
        </FieldRow>
        <Checkbox description={t("quality.rule.enabled.hint")} {...form.flag("enabled", true)}>
          {t("quality.rule.enabled")}
        </Checkbox>
      </Card>
      <Card title={t("quality.rule.conditions")} description={t("quality.rule.conditions.hint")}>
        <ConditionBuilder
          usage="view"
          omit={["status"]}
          value={conditions.value}
          onChange={(next) => conditions.set(isEmpty(next) ? undefined : next)}
          errors={Object.fromEntries(conditions.errors.map(({ pointer, detail }) => [pointer, detail]))}
        />
      </Card>
      <Card title={t("quality.rule.sample")}>
        <FieldRow>
          <NumberField
            isRequired
            min={1}
            max={100}
            label={t("quality.rule.percent")}
            description={t("quality.rule.percent.hint")}
            {...form.field("percent")}
          />
          <NumberField
            min={1}
            max={1000}
            label={t("quality.rule.limit")}
            description={t("quality.rule.limit.hint")}
            placeholder={t("common.none")}
            {...form.field("weekly_limit_per_agent")}
          />
        </FieldRow>
      </Card>
    </>
  );
}

function SamplingRules({ scorecards }: { scorecards: OptionItem[] }) {
  return (
    <ResourcePage
      kind="sampling_rule"
      newLabel={t("quality.rule.new")}
      emptyHint={t("quality.rule.empty")}
      titleOf={({ title }) => title}
      initial={{ percent: 5, scorecard: scorecards[0]?.id }}
      validate={({ scorecard, conditions }) => ({
        "/scorecard": !scorecard && t("settings.required"),
        ...conditionErrors(conditions, "/conditions"),
      })}
      deleteEffect={() => t("quality.rule.delete")}
      columns={[
        {
          label: t("quality.rule.conditions"),
          cell: ({ resource }) => <ConditionSummary value={resource.conditions} empty={t("quality.rule.all")} />,
          isSecondary: true,
        },
        {
          label: t("quality.rule.sample"),
          cell: ({ resource: { enabled, percent, weekly_limit_per_agent: limit } }) => {
            if (enabled === false) return <Badge>{t("quality.rule.disabled")}</Badge>;
            return limit ? t("quality.rule.limited", { share: formatScore(percent), limit }) : formatScore(percent);
          },
        },
      ]}
    >
      {(editor) => <RuleFields {...editor} scorecards={scorecards} />}
    </ResourcePage>
  );
}

export function SamplingPage() {
  return (
    <Loaded query={useResourceList("scorecard")}>
      {(items) => (
        <SamplingRules scorecards={items.map(({ name, resource }) => ({ id: name, label: resource.title }))} />
      )}
    </Loaded>
  );
}
