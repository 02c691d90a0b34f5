/** Each setting is defined once, with its control and its wording, so that the form and the review cannot disagree. */

import { type ReactNode, useState } from "react";
import { displayName, namedChoices } from "@/data";
import {
  AgentField,
  type Binding,
  bind,
  ChoiceField,
  ChoicesField,
  DurationField,
  NumberField,
  type Scope,
} from "@/forms";
import { isMessageKey, type MessageKey, t } from "@/i18n";
import { Checkbox, formatDuration, PRIORITIES, priorityLabel, Select, TextField } from "@/ui";
import { choicesOf, nameOf, type Policy } from "./model";

export type Suffix<Prefix extends string, Key = MessageKey> = Key extends `${Prefix}${infer Rest}` ? Rest : never;
/** The key of a setting's label in the catalog, and of its hint if it has one. */
export type FieldName = Suffix<"policy.field.">;
export type Row = [label: string, text: string];

export interface Names {
  policy: Policy;
  agentName: (id: string) => string;
}

export interface Setting {
  name: FieldName;
  render(scope: Scope<unknown>, policy: Policy): ReactNode;
  /** Returns an empty string if the setting is unset. */
  format(value: unknown, names: Names): string;
}

export function optionalText(key: string): string | undefined {
  return isMessageKey(key) ? t(key) : undefined;
}

export const textsOf = (name: FieldName) => ({
  label: t(`policy.field.${name}`),
  description: optionalText(`policy.hint.${name}`),
});
export const child = (scope: unknown, key: string | number) =>
  (scope as Scope<Record<string | number, unknown>>).at(key);

/** Defines a setting whose value may be missing. */
export function setting<Value>(
  name: FieldName,
  render: (
    props: Binding<Value | undefined> & ReturnType<typeof textsOf>,
    policy: Policy,
    scope: Scope<unknown>,
  ) => ReactNode,
  format: (value: Value | undefined, names: Names) => string,
): Setting {
  return {
    name,
    format,
    render: (scope, policy) => render({ ...bind(scope as Scope<Value | undefined>), ...textsOf(name) }, policy, scope),
  };
}

/** Lists the settings of an object in words. */
export function describeSettings(settings: Record<string, Setting>, value: unknown, names: Names): Row[] {
  return Object.entries(settings).map(([key, { name, format }]) => [
    t(`policy.field.${name}`),
    format((value as Record<string, unknown> | undefined)?.[key], names),
  ]);
}

/** Returns a function that renders the control of one key. A missing key shows its default. */
export function controlsOf<Key extends string>(
  settings: Record<Key, Setting>,
  scope: unknown,
  policy: Policy,
  defaults?: Partial<Record<NoInfer<Key>, unknown>>,
) {
  return (key: Key) => {
    const field = child(scope, key);
    return settings[key].render({ ...field, value: field.value ?? defaults?.[key] }, policy);
  };
}

const exactDuration = (ms: number) => (ms % 1000 ? t("ui.unit.second", { count: ms / 1000 }) : formatDuration(ms));

/** `zero` names the special meaning of 0, which is shown as an empty field. */
export const duration = (name: FieldName, zero?: Suffix<"policy.zero.">) =>
  setting<number>(
    name,
    (props) => (
      <DurationField
        {...props}
        placeholder={zero && t(`policy.zero.${zero}`)}
        defaultMs={zero === "week" ? 604_800_000 : zero === "minute" ? 60_000 : undefined}
        units={zero === "week" ? ["hour", "day"] : undefined}
        value={zero ? props.value || undefined : props.value}
        onChange={(ms) => props.onChange(ms ?? 0)}
      />
    ),
    (ms = 0) => (zero && !ms ? t(`policy.zero.${zero}`) : exactDuration(ms)),
  );

export const count = (
  name: FieldName,
  { min = 0, max, zero }: { min?: number; max?: number; zero?: Suffix<"policy.zero."> } = {},
) =>
  setting<number>(
    name,
    (props) => (
      <NumberField
        {...props}
        min={min}
        max={max}
        placeholder={zero && t(`policy.zero.${zero}`)}
        value={zero ? props.value || undefined : (props.value ?? min)}
        onChange={(number) => props.onChange(number ?? min)}
      />
    ),
    (number = min) => (zero && !number ? t(`policy.zero.${zero}`) : String(number)),
  );

const PERCENTS = [50, 60, 70, 75, 80, 85, 90, 95, 99, 100];

/** A percentage. The API omits it if it is `usual`, and so does the draft. */
export const percent = (name: FieldName, usual: number) =>
  setting<number>(
    name,
    ({ value = usual, onChange, ...props }) => (
      <Select
        {...props}
        items={[...new Set([...PERCENTS, value])].sort((a, b) => a - b).map((id) => ({ id, label: `${id}%` }))}
        value={value}
        onChange={(id) => onChange(id === usual ? undefined : id)}
      />
    ),
    (value = usual) => `${value}%`,
  );

export const decimal = (name: FieldName) =>
  setting<number>(name, (props) => <NumberField {...props} step="any" isRequired />, String);

export const flag = (name: FieldName) =>
  setting<boolean>(
    name,
    ({ label, description, value, onChange, isDisabled }) => (
      <Checkbox description={description} isSelected={Boolean(value)} isDisabled={isDisabled} onChange={onChange}>
        {label}
      </Checkbox>
    ),
    (value) => t(value ? "common.yes" : "common.no"),
  );

export const text = (name: FieldName, options: { multiline?: boolean; isRequired?: boolean } = {}) =>
  setting<string>(
    name,
    ({ value = "", isDisabled, ...props }) => (
      <TextField
        {...props}
        {...options}
        rows={2}
        autoComplete="off"
        autoFocus={name === "name" && !value}
        isReadOnly={isDisabled}
        value={value}
      />
    ),
    (value) => value ?? "",
  );

/** Refers to an item of the draft, which need not be published yet. `empty` makes it optional and names that choice. */
export const reference = (name: FieldName, part: "queues" | "calendars" | "skills", empty?: MessageKey) =>
  setting<string>(
    name,
    (props, policy) => (
      <ChoiceField
        {...props}
        errorMessage={props.errorMessage && (props.value ? props.errorMessage : t("policy.error.select"))}
        isOptional={Boolean(empty)}
        placeholder={empty && t(empty)}
        items={part === "skills" ? namedChoices("skill", Object.keys(policy.skills)) : choicesOf(policy[part])}
      />
    ),
    (id, { policy }) => {
      if (!id) return empty ? t(empty) : "";
      return part === "skills" ? displayName("skill", id) : nameOf(policy[part][id]);
    },
  );

export const queueNames = (ids: string[], policy: Policy) => ids.map((id) => nameOf(policy.queues[id])).join(" → ");

export const queues = (name: FieldName) =>
  setting<string[]>(
    name,
    (props, policy) => <ChoicesField {...props} items={choicesOf(policy.queues)} />,
    (ids, { policy }) => queueNames(ids ?? [], policy),
  );

export const agent = (name: FieldName) =>
  setting<string>(
    name,
    (props) => <AgentField {...props} errorMessage={props.errorMessage && t("policy.error.select")} />,
    (id, { agentName }) => agentName(id ?? ""),
  );

/** Names the four priorities of the inbox, and numbers the levels between them. */
export const priorityName = (level: number) =>
  PRIORITIES.some((named) => named === level) ? priorityLabel(level) : `${priorityLabel(level)} (${level})`;

export const priority = (name: FieldName) =>
  setting<number>(
    name,
    (props) => (
      <Select {...props} items={[9, 8, 7, 6, 5, 4, 3, 2, 1, 0].map((id) => ({ id, label: priorityName(id) }))} />
    ),
    (level = 0) => priorityName(level),
  );

/** Reads `12` as a number and `true` as a boolean. Quotes keep either as text. */
export function parseAttribute(input: string): Attribute {
  if (input === "true" || input === "false") return input === "true";
  if (/^-?(0|[1-9]\d{0,14})(\.\d+)?$/.test(input)) return Number(input);
  return /^".*"$/.test(input) ? input.slice(1, -1) : input;
}

type Attribute = string | number | boolean;
const formatAttribute = (value: Attribute = "") =>
  parseAttribute(String(value)) === value ? String(value) : `"${value}"`;

function AttributeField({ value, onChange, ...props }: Binding<Attribute | undefined> & { label: string }) {
  const [typed, setTyped] = useState("");
  return (
    <TextField
      {...props}
      value={parseAttribute(typed) === value ? typed : formatAttribute(value)}
      onChange={(input) => {
        setTyped(input);
        onChange(parseAttribute(input));
      }}
    />
  );
}

export const attribute = (name: FieldName) =>
  setting<Attribute>(name, (props) => <AttributeField {...props} />, formatAttribute);
