import type { Schemas } from "@kaiwa/sdk";
import { Plus } from "lucide-react";
import { useState } from "react";
import { Actions, ChoiceField, FieldRow, NumberField } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Dialog, Select, TextField } from "@/ui";
import { addDays, clockAt, dateAt, daysFrom, formatDayName, MINUTE, timeOn, toClock } from "../calendar";
import { ItemRow, named, PayField } from "../plans/fields";
import { planName } from "../plans/names";
import styles from "./Schedule.module.css";
import { dragged, hasValidBreaks, lengthOf, moved, type Shift, STEP, shiftTimes } from "./shifts";
import type { Schedule } from "./useEditor";

interface ShiftDialogProps {
  shift: Shift;
  isNew?: boolean;
  view: Schedule;
  settings: Schemas["PlanningSettings"];
  /** Receives `undefined` if the shift is deleted. */
  onSave: (shift: Shift | undefined) => void;
  onClose: () => void;
}

export function ShiftDialog({ shift: initial, isNew, view, settings, onSave, onClose }: ShiftDialogProps) {
  const [shift, setShift] = useState(initial);
  const zone = view.summary.time_zone;
  const date = dateAt(shift.start_ms, zone);
  const dates = [...new Set([...daysFrom(view.summary.start), date])].sort();
  const agent = view.agents.find(({ id }) => id === shift.agent);
  const result = { ...shift, breaks: shift.breaks.toSorted((a, b) => a.start_ms - b.start_ms) };
  const moveTo = (at: number) => setShift(dragged(shift, "shift", at - shift.start_ms));

  function assign(id = shift.agent) {
    const groups = view.agents.find((other) => other.id === id)?.groups ?? [];
    setShift({ ...shift, agent: id, group: groups.includes(shift.group) ? shift.group : (groups[0] ?? shift.group) });
  }
  function applyTemplate({ start_minute, minutes }: Schemas["ShiftTemplate"]) {
    const rules = settings.contracts.find(({ name }) => name === agent?.contract)?.rules;
    setShift({
      ...shift,
      ...shiftTimes(timeOn(date, toClock(start_minute), agent?.time_zone ?? zone), minutes, rules),
    });
  }
  function finish(saved: Shift | undefined) {
    onSave(saved);
    onClose();
  }

  const footer = (
    <>
      {!isNew && (
        <Button variant="ghost" className={styles.delete} onPress={() => finish(undefined)}>
          {t("planning.shift.delete")}
        </Button>
      )}
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isDisabled={!hasValidBreaks(result)}>
        {t("common.save")}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      title={t(isNew ? "planning.shift.add" : "planning.shift.edit")}
      footer={footer}
      onOpenChange={onClose}
      onSubmit={() => finish(result)}
    >
      <FieldRow>
        <ChoiceField
          label={t("planning.agent")}
          items={view.agents.map(({ id, name }) => ({ id, label: name }))}
          value={shift.agent}
          onChange={assign}
        />
        <Select
          label={t("planning.group")}
          items={named(agent?.groups)}
          value={shift.group}
          onChange={(group) => setShift({ ...shift, group })}
        />
      </FieldRow>
      <ItemRow label={t("planning.period")} onRemove={false}>
        <Select
          label={t("planning.day")}
          items={dates.map((id) => ({ id, label: formatDayName(id) }))}
          value={date}
          onChange={(day) => moveTo(timeOn(day, clockAt(shift.start_ms, zone), zone))}
        />
        <TimeField
          label={t("planning.start")}
          zone={zone}
          value={shift.start_ms}
          from={timeOn(date, "00:00", zone)}
          onChange={moveTo}
        />
        <TimeField
          label={t("planning.end")}
          zone={zone}
          value={shift.end_ms}
          from={shift.start_ms + 1}
          onChange={(end_ms) => setShift({ ...shift, end_ms })}
        />
      </ItemRow>
      {settings.shift_templates.length > 0 && (
        <Actions>
          {settings.shift_templates.map((template) => (
            <Button key={template.name} size="sm" onPress={() => applyTemplate(template)}>
              {t("planning.template.use", { name: planName(template.name) })}
            </Button>
          ))}
        </Actions>
      )}
      <Breaks shift={shift} zone={zone} onChange={(breaks) => setShift({ ...shift, breaks })} />
      {!hasValidBreaks(result) && <Banner tone="danger">{t("planning.violation.malformed_shift")}</Banner>}
    </Dialog>
  );
}

function Breaks({
  shift,
  zone,
  onChange,
}: {
  shift: Shift;
  zone: string;
  onChange: (breaks: Shift["breaks"]) => void;
}) {
  const { breaks } = shift;
  const free = breaks.at(-1)?.end_ms ?? shift.start_ms;
  const middle = free + Math.floor((shift.end_ms - free) / 2 / STEP) * STEP;
  function fields(pause: Shift["breaks"][number], index: number) {
    const patch = (changes: Partial<typeof pause>) => onChange(breaks.with(index, { ...pause, ...changes }));
    const label = t("planning.break.number", { number: index + 1 });
    return (
      <ItemRow key={index} label={label} onRemove={() => onChange(breaks.toSpliced(index, 1))}>
        <TimeField
          label={label}
          zone={zone}
          value={pause.start_ms}
          from={shift.start_ms}
          onChange={(at) => patch(moved(pause, at - pause.start_ms))}
        />
        <NumberField
          isRequired
          label={t("planning.minutes")}
          min={1}
          value={lengthOf(pause) / MINUTE}
          onChange={(minutes = 0) => patch({ end_ms: pause.start_ms + minutes * MINUTE })}
        />
        <PayField value={pause.paid} onChange={(paid) => patch({ paid })} />
      </ItemRow>
    );
  }
  return (
    <>
      {breaks.map(fields)}
      <Actions>
        <Button
          size="sm"
          icon={Plus}
          onPress={() => onChange([...breaks, { start_ms: middle, end_ms: middle + STEP, paid: true }])}
        >
          {t("planning.break.add")}
        </Button>
      </Actions>
    </>
  );
}

interface TimeFieldProps {
  label: string;
  zone: string;
  value: number;
  /** A time of day means its first occurrence from this instant on. */
  from: number;
  onChange: (at: number) => void;
}

function TimeField({ label, zone, value, from, onChange }: TimeFieldProps) {
  const [isIncomplete, setIncomplete] = useState(false);
  function change(clock: string) {
    setIncomplete(!clock);
    if (!clock) return;
    const date = dateAt(from, zone);
    const sameDay = timeOn(date, clock, zone);
    onChange(sameDay >= from ? sameDay : timeOn(addDays(date, 1), clock, zone));
  }
  return (
    <TextField
      isRequired
      type="time"
      label={label}
      value={isIncomplete ? "" : clockAt(value, zone)}
      onChange={change}
    />
  );
}
