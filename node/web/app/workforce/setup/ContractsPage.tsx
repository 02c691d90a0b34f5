import type { Schemas } from "@kaiwa/sdk";
import { Advanced, FieldRow, Hint, NumberField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Select, TextField } from "@/ui";
import { ClockField, HoursField, ItemRow, PayField, WeekdaysField } from "../plans/fields";
import { planName } from "../plans/names";
import { ListEditor, SetupForm } from "./SetupForm";

type Rules = Scope<Schemas["Contract"]>;

export function ContractsPage() {
  return (
    <SetupForm>
      {(settings) => {
        const { contracts } = settings.value;
        return (
          <ListEditor
            list={settings.at("contracts")}
            addLabel={t("planning.contract.add")}
            newItem={{ name: "", rules: contracts[0]?.rules ?? {} }}
          >
            {(contract, remove, index) => {
              const name = planName(contract.value.name) || t("planning.contract.new");
              return (
                <Advanced
                  title={index ? name : t("planning.contract.default", { name })}
                  defaultOpen={!index || !contract.value.name}
                >
                  <ItemRow label={name} onRemove={contracts.length > 1 && remove}>
                    <TextField
                      isRequired
                      label={t("common.name")}
                      maxLength={64}
                      {...contract.text("name")}
                      value={planName(contract.value.name)}
                    />
                  </ItemRow>
                  <RuleFields rules={contract.at("rules")} />
                  <BreakFields rules={contract.at("rules")} />
                </Advanced>
              );
            }}
          </ListEditor>
        );
      }}
    </SetupForm>
  );
}

function RuleFields({ rules }: { rules: Rules }) {
  const field = (key: Exclude<keyof Rules["value"], "breaks" | "weekdays">) => ({
    label: t(`planning.contract.${key}`),
    isRequired: true,
    ...rules.field(key),
  });
  return (
    <>
      <h2>{t("planning.contract.week")}</h2>
      <FieldRow>
        <HoursField {...field("min_weekly_minutes")} max={168} />
        <HoursField {...field("max_weekly_minutes")} max={168} />
        <NumberField {...field("max_days_per_week")} min={1} max={7} />
      </FieldRow>
      <WeekdaysField label={t("planning.contract.weekdays")} {...rules.field("weekdays")} />
      <h2>{t("planning.shifts")}</h2>
      <FieldRow>
        <ClockField {...field("earliest_start_minute")} />
        <ClockField {...field("latest_start_minute")} />
        <Select
          {...field("step_minutes")}
          items={[15, 30, 60].map((id) => ({ id, label: t("planning.minuteCount", { count: id }) }))}
        />
        <HoursField {...field("min_shift_minutes")} min={1} max={16} step={0.25} />
        <HoursField {...field("max_shift_minutes")} min={1} max={16} step={0.25} />
      </FieldRow>
      <h2>{t("planning.contract.rest")}</h2>
      <FieldRow>
        <HoursField {...field("min_rest_minutes")} max={48} />
        <NumberField {...field("max_consecutive_days")} min={1} max={14} />
        <NumberField {...field("min_consecutive_days_off")} min={1} max={6} />
      </FieldRow>
    </>
  );
}

function BreakFields({ rules }: { rules: Rules }) {
  const after = (rules.value.breaks?.at(-1)?.latest_after_minutes ?? 0) + 90;
  const next = {
    minutes: 15,
    paid: true,
    earliest_after_minutes: after,
    latest_after_minutes: after + 60,
    min_shift_minutes: after + 120,
  };
  return (
    <>
      <div>
        <h2>{t("planning.breaks")}</h2>
        <Hint>{t("planning.breaks.hint")}</Hint>
      </div>
      <ListEditor list={rules.at("breaks")} addLabel={t("planning.break.add")} newItem={next}>
        {(rule, remove, index) => (
          <ItemRow label={t("planning.break.number", { number: index + 1 })} onRemove={remove}>
            <NumberField isRequired label={t("planning.minutes")} min={5} step={5} {...rule.field("minutes")} />
            <PayField {...rule.field("paid")} />
            <HoursField label={t("planning.break.earliest")} step={0.25} {...rule.field("earliest_after_minutes")} />
            <HoursField label={t("planning.break.latest")} step={0.25} {...rule.field("latest_after_minutes")} />
            <HoursField label={t("planning.break.minShift")} {...rule.field("min_shift_minutes")} />
          </ItemRow>
        )}
      </ListEditor>
    </>
  );
}
