import { CopyCheck, Plus, X } from "lucide-react";
import { type ReactNode, useState } from "react";
import { FieldGroup, Hint, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Checkbox, IconButton, TextField } from "@/ui";
import type { Calendar } from "../policy";
import styles from "./Hours.module.css";
import {
  DAY_MINUTES,
  formatHours,
  type Hours,
  hoursError,
  typicalHours,
  WEEKDAYS,
  weekdayName,
  weeklyHours,
} from "./schedule";

function TimeInput({ label, minute, onChange }: { label: string; minute: number; onChange: (minute: number) => void }) {
  // The browser reports an empty value while one segment is being retyped.
  const [isIncomplete, setIncomplete] = useState(false);
  return (
    <TextField
      type="time"
      aria-label={label}
      className={styles.time}
      value={isIncomplete ? "" : new Date(minute * 60_000).toISOString().slice(11, 16)}
      onBlur={() => setIncomplete(false)}
      onChange={(text) => {
        setIncomplete(!text);
        if (text) onChange(Number(text.slice(0, 2)) * 60 + Number(text.slice(3, 5)));
      }}
    />
  );
}

interface RangesProps {
  value: Hours[];
  onChange: (value: Hours[]) => void;
  /** Another button for the first row. */
  action?: ReactNode;
}

/** The opening periods of one day. A closing time of midnight means the end of the day. */
export function Ranges({ value, onChange, action }: RangesProps) {
  const next = Math.min((value.at(-1)?.to_minute ?? 0) + 60, DAY_MINUTES - 60);
  return (
    <FieldGroup isLabelHidden label="" errorMessage={hoursError(value)}>
      {[...value.entries()].map(([index, range]) => (
        <div key={index} className={styles.range}>
          <TimeInput
            label={t("policy.hours.opens")}
            minute={range.from_minute}
            onChange={(minute) => onChange(value.with(index, { ...range, from_minute: minute }))}
          />
          <span aria-hidden>–</span>
          <TimeInput
            label={t("policy.hours.closes")}
            minute={range.to_minute}
            onChange={(minute) => onChange(value.with(index, { ...range, to_minute: minute || DAY_MINUTES }))}
          />
          {index === 0 ? (
            <IconButton
              size="sm"
              icon={Plus}
              label={t("policy.hours.addRange")}
              onPress={() => onChange([...value, { from_minute: next, to_minute: next + 60 }])}
            />
          ) : (
            <IconButton
              size="sm"
              icon={X}
              label={t("common.remove")}
              onPress={() => onChange(value.toSpliced(index, 1))}
            />
          )}
          {index === 0 && action}
        </div>
      ))}
    </FieldGroup>
  );
}

export function Week({ scope }: { scope: Scope<Calendar> }) {
  const { value: calendar, canEdit } = scope;
  const openDays = WEEKDAYS.filter((day) => weeklyHours(calendar, day).length);
  function setDays(days: number[], ranges: Hours[]) {
    const rangesOf = (day: number) => (days.includes(day) ? ranges : weeklyHours(calendar, day));
    scope.patch({ weekly: WEEKDAYS.flatMap((weekday) => rangesOf(weekday).map((range) => ({ weekday, ...range }))) });
  }
  return (
    <div>
      {WEEKDAYS.map((day) => {
        const ranges = weeklyHours(calendar, day);
        const copy = (
          <IconButton
            size="sm"
            icon={CopyCheck}
            label={t("policy.hours.copy")}
            onPress={() => setDays(openDays, ranges)}
          />
        );
        return (
          <fieldset key={day} aria-label={weekdayName(day)} className={styles.day}>
            <div className={styles.dayName}>
              <Checkbox
                isDisabled={!canEdit}
                isSelected={ranges.length > 0}
                onChange={(isOpen) => setDays([day], isOpen ? typicalHours(calendar) : [])}
              >
                {weekdayName(day)}
              </Checkbox>
            </div>
            {canEdit && ranges.length ? (
              <Ranges value={ranges} action={day === openDays[0] && copy} onChange={(next) => setDays([day], next)} />
            ) : (
              <Hint>{formatHours(ranges)}</Hint>
            )}
          </fieldset>
        );
      })}
    </div>
  );
}
