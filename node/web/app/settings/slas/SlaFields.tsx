import { useState } from "react";
import { ConditionBuilder } from "@/conditions";
import { useNames } from "@/data";
import { Actions, DurationField, FieldRow, RenameField } from "@/forms";
import { t } from "@/i18n";
import { Card, LinkButton, Select, TextField } from "@/ui";
import { choicesOf, POLICY_PATHS, usePolicyDraft } from "../policy";
import { DEFAULT_WARNING_PERCENT, MAIN_METRICS, OTHER_METRICS } from "./model";

const ALWAYS = "always";
const WARNING_PERCENTS = [50, 60, 70, DEFAULT_WARNING_PERCENT, 90];

/** The editor of the draft's SLA policy at `index`. */
export function SlaFields({ index }: { index: number }) {
  const { policy, saved, form, canEdit, errorsUnder } = usePolicyDraft();
  const sla = form.at("slas").at(index);
  const { conditions, calendar, warning_percent = DEFAULT_WARNING_PERCENT } = sla.value;
  const { name } = sla.value;
  const { displayName } = useNames();
  // Conversations and reports refer to a published policy by its first name.
  const [isPublished] = useState(
    () => saved.slas.some((one) => one.name === name) && policy.slas.filter((one) => one.name === name).length === 1,
  );
  const calendars = choicesOf(policy.calendars);
  const percents = [...new Set([...WARNING_PERCENTS, warning_percent])].sort((a, b) => a - b);
  return (
    <>
      <Card>
        {isPublished ? (
          <RenameField
            kind="sla"
            name={name}
            label={t("common.name")}
            value={displayName("sla", name)}
            others={policy.slas}
            canEdit={canEdit}
          />
        ) : (
          <TextField
            label={t("common.name")}
            isRequired
            {...sla.text("name")}
            onChange={(name) => sla.patch({ name })}
          />
        )}
      </Card>
      <Card title={t("slas.appliesTo")} description={t("slas.appliesToHint")}>
        <ConditionBuilder
          usage="sla"
          disabled={!canEdit}
          errors={errorsUnder(`/slas/${index}/conditions`)}
          value={conditions}
          onChange={sla.at("conditions").set}
        />
      </Card>
      <Card title={t("slas.targets")} description={t("slas.targetsHint")}>
        {[...MAIN_METRICS, ...OTHER_METRICS].map((metric) => (
          <DurationField
            key={metric}
            label={t(`conversation.sla.${metric}`)}
            description={t(`slas.hint.${metric}`)}
            placeholder={t("slas.noTarget")}
            units={["minute", "hour"]}
            {...sla.field(`${metric}_ms`)}
          />
        ))}
        <FieldRow>
          <Select
            label={t("slas.hours")}
            description={t("slas.hoursHint")}
            items={[{ id: ALWAYS, label: t("slas.always") }, ...calendars]}
            {...sla.field("calendar")}
            value={calendar ?? ALWAYS}
            onChange={(id) => sla.patch({ calendar: id === ALWAYS ? null : id })}
          />
          <Select
            label={t("slas.warning")}
            description={t("slas.warningHint")}
            items={percents.map((percent) => ({ id: String(percent), label: t("slas.percent", { percent }) }))}
            {...sla.field("warning_percent")}
            value={String(warning_percent)}
            onChange={(id) => sla.patch({ warning_percent: Number(id) })}
          />
        </FieldRow>
        {canEdit && !calendars.length && (
          <Actions>
            <LinkButton size="sm" href={POLICY_PATHS.calendars}>
              {t("slas.addHours")}
            </LinkButton>
          </Actions>
        )}
      </Card>
    </>
  );
}
