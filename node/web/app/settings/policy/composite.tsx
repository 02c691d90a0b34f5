/** Settings that consist of other settings. */
import { ArrowUp, Plus, X } from "lucide-react";
import { Fragment } from "react";
import { Actions, DurationField, FieldGroup, FieldRow, isRecord, NumberField } from "@/forms";
import { type MessageKey, t } from "@/i18n";
import { Button, Checkbox, IconButton, Select } from "@/ui";
import styles from "./Policy.module.css";
import {
  child,
  count,
  describeSettings,
  duration,
  type FieldName,
  optionalText,
  priorityName,
  type Setting,
  type Suffix,
  setting,
} from "./setting";

/** An object whose fields stand side by side. */
export const record = (name: FieldName, fields: Record<string, Setting>) =>
  setting<Record<string, unknown>>(
    name,
    ({ value }, policy, scope) => (
      <FieldRow>
        {Object.entries(fields).map(([key, field]) => (
          <Fragment key={key}>{field.render({ ...child(scope, key), value: value?.[key] }, policy)}</Fragment>
        ))}
      </FieldRow>
    ),
    (value, names) =>
      describeSettings(fields, value, names)
        .flatMap(([label, text]) => (text ? `${label}: ${text}` : []))
        .join(", "),
  );

type Payload = { setting: Setting; initial: unknown };

export const payload = (setting: Setting, initial: unknown): Payload => ({ setting, initial });

/** One of several options, stored as `"tag"`, or as `{tag: value}` if it has a payload. The first is the default. */
export function choice<Name extends FieldName>(
  name: Name,
  options: Record<Suffix<`policy.option.${Name}.`>, Payload | null>,
) {
  const payloads: Record<string, Payload | null> = options;
  const tags = Object.keys(payloads);
  const tagOf = (value: unknown) => String(isRecord(value) ? Object.keys(value)[0] : (value ?? tags[0]));
  const labelOf = (tag: string) => t(`policy.option.${name}.${tag}` as MessageKey);
  const detailOf = (value: unknown) => (isRecord(value) ? value[tagOf(value)] : undefined);
  return setting<unknown>(
    name,
    ({ value, onChange, ...props }, policy, scope) => {
      const tag = tagOf(value);
      const detail = { ...child(scope, tag), set: (next: unknown) => onChange({ [tag]: next ?? null }) };
      return (
        <div className={styles.stack}>
          <Select
            {...props}
            description={optionalText(`policy.hint.${name}.${tag}`) ?? props.description}
            errorMessage={detail.errors.length ? undefined : props.errorMessage}
            items={tags.map((id) => ({ id, label: labelOf(id) }))}
            value={tag}
            onChange={(next) => next !== tag && onChange(payloads[next] ? { [next]: payloads[next].initial } : next)}
          />
          <Fragment key={tag}>{payloads[tag]?.setting.render(detail, policy)}</Fragment>
        </div>
      );
    },
    (value, names) => {
      const detail = payloads[tagOf(value)]?.setting.format(detailOf(value), names);
      return labelOf(tagOf(value)) + (detail ? ` (${detail})` : "");
    },
  );
}

/** A setting that a checkbox turns on. */
export const optional = (inner: Setting, initial: unknown) =>
  setting<unknown>(
    inner.name,
    ({ label, description, value, onChange, isDisabled }, policy, scope) => (
      <div className={styles.stack}>
        <Checkbox
          description={description}
          isSelected={Boolean(value)}
          isDisabled={isDisabled}
          onChange={(isOn) => onChange(isOn ? initial : null)}
        >
          {label}
        </Checkbox>
        {Boolean(value) && inner.render(scope, policy)}
      </div>
    ),
    (value, names) => (value ? inner.format(value, names) : ""),
  );

interface ListOptions {
  add: Suffix<"policy.add.">;
  initial: unknown;
  max?: number;
  isOrdered?: boolean;
}

export const list = (item: Setting, { add, initial, max = Infinity, isOrdered }: ListOptions) =>
  setting<unknown[]>(
    item.name,
    ({ label, description, value = [], onChange, isDisabled }, policy, scope) => (
      <FieldGroup
        label={label}
        description={description}
        errorMessage={scope.errors.find(({ pointer }) => !pointer)?.detail}
      >
        {[...value.keys()].map((index) => (
          <fieldset key={index} aria-label={`${label} ${index + 1}`} className={styles.item}>
            {item.render(child(scope, index), policy)}
            {!isDisabled && (
              <div className={styles.itemActions}>
                <IconButton
                  size="sm"
                  icon={X}
                  label={t("common.remove")}
                  onPress={() => onChange(value.toSpliced(index, 1))}
                />
                {isOrdered && index > 0 && (
                  <IconButton
                    size="sm"
                    icon={ArrowUp}
                    label={t("policy.moveUp")}
                    onPress={() => onChange(value.toSpliced(index - 1, 2, value[index], value[index - 1]))}
                  />
                )}
              </div>
            )}
          </fieldset>
        ))}
        {isDisabled && !value.length && t("common.none")}
        {!isDisabled && value.length < max && (
          <Actions>
            <Button size="sm" icon={Plus} onPress={() => onChange([...value, initial])}>
              {t(`policy.add.${add}`)}
            </Button>
          </Actions>
        )}
      </FieldGroup>
    ),
    (items, names) => (items ?? []).map((value) => item.format(value, names)).join("\n"),
  );

/** Ten numbers or durations, one for each priority. */
export function perPriority(name: "rates" | "targets_ms") {
  const Field = name === "rates" ? NumberField : DurationField;
  const { format } = name === "rates" ? count(name) : duration(name);
  return setting<number[]>(
    name,
    ({ value = [], onChange, isDisabled, ...props }) => (
      <FieldGroup {...props}>
        <FieldRow>
          {[...value.keys()].reverse().map((level) => (
            <Field
              key={level}
              label={priorityName(level)}
              isDisabled={isDisabled}
              value={value[level] || undefined}
              onChange={(next) => onChange(value.with(level, next ?? 0))}
            />
          ))}
        </FieldRow>
      </FieldGroup>
    ),
    (values, names) =>
      (values ?? [])
        .flatMap((value, level) => (value ? `${priorityName(level)} ${format(value, names)}` : []))
        .join(", "),
  );
}
