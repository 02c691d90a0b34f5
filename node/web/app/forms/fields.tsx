import { type ReactNode, useId, useState } from "react";
import { Group } from "react-aria-components";
import { t } from "@/i18n";
import { CopyButton, Select, TextField } from "@/ui";
import field from "@/ui/Field.module.css";
import styles from "./Fields.module.css";
import { isEqual } from "./values";

/** What all fields of the kit accept. `Scope.field` supplies the value, the error and the state. */
export interface ControlProps<Value, Input = Value | undefined> {
  label: string;
  /** Leaves the label to screen readers, for a field in a row. */
  isLabelHidden?: boolean;
  description?: ReactNode;
  placeholder?: string;
  value: Value | null | undefined;
  onChange: (value: Input) => void;
  errorMessage?: string;
  isDisabled?: boolean;
}

type FieldGroupProps = Pick<ControlProps<unknown>, "label" | "isLabelHidden" | "description" | "errorMessage"> & {
  /** A small button beside the label. */
  action?: ReactNode;
  children: ReactNode;
};

/** A label, description and error around controls that have accessible names of their own. */
export function FieldGroup({ label, isLabelHidden, description, errorMessage, action, children }: FieldGroupProps) {
  const id = useId();
  const note = errorMessage ?? description;
  return (
    <Group isInvalid={Boolean(errorMessage)} aria-describedby={note ? id : undefined} className={field.field}>
      {!isLabelHidden && (
        <div className={styles.heading}>
          <span className={field.label}>{label}</span>
          {action}
        </div>
      )}
      {children}
      {note && (
        <span id={id} className={errorMessage ? field.error : field.description}>
          {note}
        </span>
      )}
    </Group>
  );
}

const labelProps = (label: string, isHidden?: boolean) => (isHidden ? { "aria-label": label } : { label });
const parseNumber = (text: string) => (text.trim() === "" ? undefined : Number(text));

/** Keeps what the user typed, such as "1." or a trailing newline, for as long as it means the current value. */
function useInput<Input, Value>(value: Value, formatted: Input, parse: (input: Input) => Value) {
  const [typed, setTyped] = useState<Input>();
  // A caller may replace an empty value with a default, which must not interrupt typing.
  const [isFocused, onFocusChange] = useState(false);
  const isCurrent = typed !== undefined && (isFocused || isEqual(parse(typed), value));
  const input = isCurrent ? typed : formatted;
  return {
    input,
    onFocusChange(next: boolean) {
      setTyped(input);
      onFocusChange(next);
    },
    read(next: Input): Value {
      setTyped(next);
      return parse(next);
    },
  };
}

type NumberFieldProps = ControlProps<number> & {
  min?: number;
  max?: number;
  step?: number | "any";
  isRequired?: boolean;
};

export function NumberField({ label, isLabelHidden, value, onChange, ...props }: NumberFieldProps) {
  const { input, read, onFocusChange } = useInput(value ?? undefined, String(value ?? ""), parseNumber);
  return (
    <TextField
      {...props}
      {...labelProps(label, isLabelHidden)}
      type="number"
      className={styles.number}
      value={input}
      onFocusChange={onFocusChange}
      onChange={(text) => onChange(read(text))}
    />
  );
}

const UNIT_MS = { second: 1000, minute: 60_000, hour: 3_600_000, day: 86_400_000 };
export type DurationUnit = keyof typeof UNIT_MS;

/** Edits milliseconds as an amount and a unit. `units` must be in ascending order. `defaultMs` applies while it is empty. */
export function DurationField({
  units = ["second", "minute", "hour", "day"],
  defaultMs,
  ...props
}: ControlProps<number> & { units?: readonly DurationUnit[]; defaultMs?: number; isRequired?: boolean }) {
  const { label, value, onChange, isDisabled } = props;
  const shownMs = value ?? defaultMs;
  const unit = units.findLast((unit) => shownMs && shownMs % UNIT_MS[unit] === 0) ?? units[0] ?? "second";
  const { input, read, onFocusChange } = useInput(
    value ?? undefined,
    { amount: value == null ? "" : String(value / UNIT_MS[unit]), unit },
    ({ amount, unit }) => (amount === "" ? undefined : Math.round(Number(amount) * UNIT_MS[unit])),
  );
  return (
    <FieldGroup {...props}>
      <div className={styles.inline}>
        <TextField
          aria-label={label}
          type="number"
          min={0}
          step="any"
          placeholder={defaultMs ? String(Number((defaultMs / UNIT_MS[input.unit]).toPrecision(6))) : props.placeholder}
          isRequired={props.isRequired}
          isDisabled={isDisabled}
          className={styles.amount}
          value={input.amount}
          onFocusChange={onFocusChange}
          onChange={(amount) => onChange(read({ ...input, amount }))}
        />
        <Select
          aria-label={t("settings.unitOf", { label })}
          items={units.map((id) => ({ id, label: t(`settings.unit.${id}`) }))}
          isDisabled={isDisabled}
          className={styles.unit}
          value={input.unit}
          onChange={(unit) => onChange(read({ ...input, unit }))}
        />
      </div>
    </FieldGroup>
  );
}

/** Edits a list of short strings, one per line. */
export function ListField({ label, isLabelHidden, value, onChange, ...props }: ControlProps<string[], string[]>) {
  const lines = value ?? [];
  const { input, read } = useInput(lines, lines.join("\n"), (text) =>
    text.split("\n").flatMap((line) => line.trim() || []),
  );
  return (
    <TextField
      placeholder={t("settings.onePerLine")}
      {...props}
      {...labelProps(label, isLabelHidden)}
      multiline
      rows={Math.min(Math.max(lines.length + 1, 2), 10)}
      value={input}
      onChange={(text) => onChange(read(text))}
    />
  );
}

/** A value to paste into another system. */
export function CopyField({ label, value, description }: { label: string; value: string; description?: ReactNode }) {
  const action = <CopyButton text={value} label={t("settings.copy", { label })} />;
  return <TextField isReadOnly label={label} description={description} value={value} action={action} />;
}
