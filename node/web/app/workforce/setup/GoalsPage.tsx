import type { Schemas } from "@kaiwa/sdk";
import { Advanced, DurationField, FieldRow, NumberField, type Scope } from "@/forms";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Card, channelLabel, Select } from "@/ui";
import { ChannelField, ItemRow, PercentField, QueueNameField } from "../plans/fields";
import { useChoices } from "../plans/queries";
import { ListEditor, SetupForm } from "./SetupForm";

type Goals = Schemas["StaffingGoals"];

export function GoalsPage() {
  return (
    <SetupForm>
      {(settings) => (
        <>
          <StaffingFields staffing={settings.at("staffing")} />
          <Card title={t("planning.calendar")} description={t("planning.calendar.hint")}>
            <FieldRow>
              <TimeZoneField label={t("planning.timeZone")} {...settings.field("time_zone")} />
              <Select
                label={t("planning.interval")}
                items={[15, 30].map((id) => ({ id, label: t("planning.minuteCount", { count: id }) }))}
                {...settings.field("interval_minutes")}
              />
            </FieldRow>
          </Card>
        </>
      )}
    </SetupForm>
  );
}

function StaffingFields({ staffing }: { staffing: Scope<Schemas["StaffingOptions"]> }) {
  const { goals, queues, concurrency } = staffing.value;
  const queue = useChoices()?.queues.find((name) => !queues?.some((own) => own.queue === name)) ?? "";
  const channels = new Set(["web_chat", "email", ...Object.keys(concurrency ?? {})]);
  return (
    <>
      <Card title={t("planning.goals")} description={t("planning.goals.hint")}>
        <GoalFields goals={staffing.at("goals") as Scope<Goals>} />
      </Card>
      <Card title={t("planning.capacity")}>
        <PercentField
          isRequired
          label={t("planning.shrinkage")}
          description={t("planning.shrinkage.hint")}
          max={90}
          {...staffing.field("shrinkage")}
        />
        <FieldRow>
          {[...channels].map((channel) => (
            <NumberField
              key={channel}
              label={t("planning.concurrency", { channel: channelLabel(channel) })}
              placeholder={t("planning.concurrency.default")}
              min={1}
              {...staffing.at("concurrency").field(channel)}
            />
          ))}
        </FieldRow>
        <Advanced>
          <NumberField
            isRequired
            label={t("planning.sampleSize")}
            description={t("planning.sampleSize.hint")}
            min={1000}
            {...staffing.field("sample_size")}
          />
        </Advanced>
      </Card>
      <Card title={t("planning.queueGoals")} description={t("planning.queueGoals.hint")}>
        <ListEditor list={staffing.at("queues")} addLabel={t("planning.queueGoals.add")} newItem={{ queue, goals }}>
          {(own, remove) => (
            <Card>
              <ItemRow label={own.value.queue} onRemove={remove}>
                <QueueNameField {...own.field("queue")} />
                <ChannelField isOptional placeholder={t("planning.allChannels")} {...own.field("channel")} />
                <NumberField label={t("planning.backlog")} placeholder="0" min={0} {...own.field("backlog")} />
              </ItemRow>
              {own.value.goals && <GoalFields goals={own.at("goals") as Scope<Goals>} />}
            </Card>
          )}
        </ListEditor>
      </Card>
    </>
  );
}

function GoalFields({ goals }: { goals: Scope<Goals> }) {
  // An omitted patience means the default, whereas null means that customers never abandon.
  function seconds(key: "threshold_s" | "response_time_s" | "patience_s") {
    const { value, onChange, ...field } = goals.field(key);
    return {
      ...field,
      value: value && value * 1000,
      onChange: (ms?: number) => onChange(ms === undefined ? null : ms / 1000),
    };
  }
  return (
    <>
      <FieldRow>
        <PercentField isRequired label={t("planning.goals.level")} max={99.9} {...goals.field("service_level")} />
        <PercentField
          label={t("planning.goals.abandonment")}
          placeholder={t("planning.noLimit")}
          max={100}
          {...goals.field("max_abandonment")}
        />
        <PercentField
          isRequired
          label={t("planning.goals.occupancy")}
          min={10}
          max={100}
          {...goals.field("max_occupancy")}
        />
      </FieldRow>
      <FieldRow>
        <DurationField
          label={t("planning.goals.threshold")}
          description={t("planning.goals.thresholdHint")}
          units={["second", "minute"]}
          {...seconds("threshold_s")}
        />
        <DurationField
          label={t("planning.goals.response")}
          description={t("planning.goals.responseHint")}
          units={["minute", "hour"]}
          {...seconds("response_time_s")}
        />
        <DurationField
          label={t("planning.goals.patience")}
          description={t("planning.goals.patienceHint")}
          units={["second", "minute"]}
          {...seconds("patience_s")}
        />
      </FieldRow>
      <Advanced>
        <FieldRow>
          <NumberField
            label={t("planning.goals.wrapUp")}
            description={t("planning.goals.wrapUpHint")}
            min={0}
            step="any"
            {...goals.field("wrap_up_s")}
          />
          <NumberField label={t("planning.goals.accept")} min={0} step="any" {...goals.field("accept_s")} />
        </FieldRow>
      </Advanced>
    </>
  );
}
