import type { Schemas } from "@kaiwa/sdk";
import { Plus, X } from "lucide-react";
import type { ReactNode } from "react";
import { FieldGroup, FieldRow, ListField, NumberField, QueueField, type Scope } from "@/forms";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { locale, t } from "@/i18n";
import { Button, Card, Checkbox, IconButton, TextField } from "@/ui";
import styles from "./Outbound.module.css";

const WEEK = [1, 2, 3, 4, 5, 6, 7];
// January 2024 began on a Monday.
const dayName = (day: number) => new Date(2024, 0, day).toLocaleDateString(locale, { weekday: "short" });

/** A phone line's allowed destinations, caller IDs and calling hours. */
export function OutboundFields({ form }: { form: Scope<Schemas["VoiceLine"]> }) {
  const outbound = form.at("outbound") as Scope<Schemas["OutboundCalling"] | undefined>;
  const hours = outbound.at("calling_hours") as Scope<Schemas["CallingHours"] | undefined>;
  const time_zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <>
      <Card title={t("dialer.line.destinations")} description={t("dialer.line.destinations.hint")}>
        <FieldRow>
          <ListField
            label={t("dialer.line.allowed")}
            description={t("dialer.line.allowed.hint")}
            {...form.field("allowed_destinations")}
          />
          <ListField
            label={t("dialer.line.blocked")}
            description={t("dialer.line.blocked.hint")}
            {...form.field("blocked_destinations")}
          />
        </FieldRow>
        <NumberField
          label={t("dialer.line.perDay")}
          description={t("dialer.line.perDay.hint")}
          {...form.field("calls_per_day")}
        />
        <Checkbox {...form.flag("callbacks", true)}>{t("dialer.line.callbacks")}</Checkbox>
      </Card>
      <Card title={t("dialer.line.outbound")}>
        <Toggle
          scope={outbound}
          initial={{ caller_id: form.value.trunk?.number ?? "" }}
          label={t("dialer.line.enabled")}
        >
          <TextField
            isRequired
            type="tel"
            label={t("dialer.line.callerId")}
            description={t("dialer.line.callerId.hint")}
            {...outbound.text("caller_id")}
          />
          <Rows scope={outbound.at("queues")} label={t("dialer.line.queues")} addLabel={t("dialer.line.queues.add")}>
            {(row) => (
              <>
                <QueueField label={t("dialer.queue")} {...row.field("queue")} />
                <TextField isRequired type="tel" label={t("dialer.line.callerId")} {...row.text("caller_id")} />
              </>
            )}
          </Rows>
          <Toggle
            scope={hours}
            initial={{ start_time: "09:00", end_time: "20:00", time_zone }}
            label={t("dialer.line.hours")}
          >
            <Hours hours={hours} />
          </Toggle>
        </Toggle>
      </Card>
    </>
  );
}

function Hours({ hours }: { hours: Scope<Schemas["CallingHours"] | undefined> }) {
  const days = hours.value?.days?.length ? hours.value.days : WEEK;
  return (
    <>
      <FieldRow>
        <TextField isRequired type="time" label={t("dialer.line.start")} {...hours.text("start_time")} />
        <TextField isRequired type="time" label={t("dialer.line.end")} {...hours.text("end_time")} />
      </FieldRow>
      <FieldGroup label={t("dialer.line.days")}>
        <div className={styles.days}>
          {WEEK.map((day) => (
            <Checkbox
              key={day}
              isSelected={days.includes(day)}
              // An empty list would mean every day.
              isDisabled={!hours.canEdit || days.every((other) => other === day)}
              onChange={(isOn) => hours.patch({ days: WEEK.filter((it) => (it === day ? isOn : days.includes(it))) })}
            >
              {dayName(day)}
            </Checkbox>
          ))}
        </div>
      </FieldGroup>
      <TimeZoneField
        label={t("dialer.line.zone")}
        description={t("dialer.line.zone.hint")}
        {...hours.field("time_zone")}
      />
      <Rows scope={hours.at("regions")} label={t("dialer.line.regions")} addLabel={t("dialer.line.regions.add")}>
        {(row) => (
          <>
            <TextField isRequired placeholder="+1415" label={t("dialer.line.prefix")} {...row.text("prefix")} />
            <TimeZoneField label={t("dialer.timeZone")} {...row.field("time_zone")} />
          </>
        )}
      </Rows>
    </>
  );
}

function Toggle<Value>({
  scope,
  initial,
  label,
  children,
}: {
  scope: Scope<Value | undefined>;
  initial: NoInfer<Value>;
  label: string;
  children: ReactNode;
}) {
  return (
    <>
      <Checkbox
        isSelected={Boolean(scope.value)}
        isDisabled={!scope.canEdit}
        onChange={(isOn) => scope.set(isOn ? initial : undefined)}
      >
        {label}
      </Checkbox>
      {scope.value ? children : null}
    </>
  );
}

function Rows<Row>({
  scope,
  label,
  addLabel,
  children,
}: {
  scope: Scope<Row[] | undefined>;
  label: string;
  addLabel: string;
  children: (row: Scope<Row | undefined>) => ReactNode;
}) {
  const rows = scope.value ?? [];
  return (
    <FieldGroup label={label} errorMessage={scope.errors.find(({ pointer }) => !pointer)?.detail}>
      {[...rows.keys()].map((index) => (
        <div key={index} className={styles.fields}>
          {children(scope.at(index))}
          <IconButton
            icon={X}
            label={t("common.remove")}
            isDisabled={!scope.canEdit}
            onPress={() => scope.set(rows.toSpliced(index, 1))}
          />
        </div>
      ))}
      <div>
        <Button size="sm" icon={Plus} isDisabled={!scope.canEdit} onPress={() => scope.set([...rows, {} as Row])}>
          {addLabel}
        </Button>
      </div>
    </FieldGroup>
  );
}
