import { type ReactNode, useState } from "react";
import { t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { ChoicesField } from "../ChoiceField";
import { DurationField, ListField, NumberField } from "../fields";
import { LocalizedField } from "../LocalizedField";
import { AgentField, AgentsField, QueueField, QueuesField, ResourceField, TagsField } from "../references";
import { SecretField } from "../SecretField";
import { bind } from "../scope";
import { isEqual } from "../values";
import { type FieldProps, typed } from "./field";
import { isCode, isLocalized, REFERENCES } from "./hints";
import { schemaText, valueLabel } from "./labels";
import type { Schema } from "./model";
import styles from "./SchemaForm.module.css";

const LINE_MAX_LENGTH = 2048;
const DEFAULT = "choice:default";
const choices = (values: string[]) => values.map((id) => ({ id, label: valueLabel(id) }));
const controlProps = <Value,>({ scope, label, description }: FieldProps) => ({
  label,
  description,
  ...bind(typed<Value>(scope)),
});

function stringControl(props: FieldProps): ReactNode {
  const { schema, id, isRequired } = props;
  const control = controlProps<string>(props);
  const onChange = (text?: string) => control.onChange(text || (isRequired ? "" : undefined));
  const kind = REFERENCES[id];
  if (kind === "secret") return <SecretField {...control} onChange={onChange} />;
  if (kind) return <ResourceField {...control} kind={kind} isOptional={!isRequired} />;
  if (schema.name === "QueueId") return <QueueField {...control} isOptional={!isRequired} />;
  if (schema.name === "AgentId") return <AgentField {...control} isOptional={!isRequired} />;
  if (schema.enum) {
    const items = [...(isRequired ? [] : [{ id: DEFAULT, label: t("settings.default") }]), ...choices(schema.enum)];
    return (
      <Select
        {...control}
        items={items}
        value={control.value ?? DEFAULT}
        onChange={(id) => onChange(id === DEFAULT ? "" : id)}
      />
    );
  }
  const value = control.value ?? "";
  const code = isCode(schema.description);
  return (
    <TextField
      {...control}
      multiline={code || value.includes("\n") || (schema.maxLength ?? 0) > LINE_MAX_LENGTH || id.endsWith(".signature")}
      rows={value.split("\n").length}
      spellCheck="false"
      placeholder={
        typeof schema.example === "string"
          ? t("settings.example", { value: schemaText(`${id}.example`) ?? schema.example })
          : undefined
      }
      className={code ? styles.code : undefined}
      value={value}
      onChange={onChange}
    />
  );
}

function stringsControl(props: FieldProps, item: Schema): ReactNode {
  const control = controlProps<string[]>(props);
  if (item.name === "QueueId") return <QueuesField {...control} />;
  if (item.name === "AgentId") return <AgentsField {...control} />;
  if (item.enum) return <ChoicesField {...control} items={choices(item.enum)} />;
  if (REFERENCES[props.id] === "tag") return <TagsField {...control} />;
  // An expression can span several lines.
  return REFERENCES[props.id] || isCode(item.description) ? undefined : <ListField {...control} />;
}

/** Returns the control for a field, or `undefined` if the field consists of other fields. */
export function controlFor(props: FieldProps, item: Schema | undefined): ReactNode {
  const { schema, scope, id, label, description, isRequired } = props;
  switch (schema.type) {
    case "string":
      return stringControl(props);
    case "array":
      return item?.type === "string" ? stringsControl(props, item) : undefined;
    case "object":
      return item?.type === "string" && isLocalized(schema.description) ? (
        <LocalizedField {...controlProps<Record<string, string>>(props)} multiline={!id.endsWith(".label")} rows={2} />
      ) : undefined;
    case "integer":
    case "number": {
      // Removing the value would also remove the entry of a map or the variant of a union.
      const onChange = (value?: number) => scope.set(value ?? (isRequired ? 0 : undefined));
      const control = { ...controlProps<number>(props), onChange, isRequired };
      if (id.endsWith("_ms")) return <DurationField {...control} />;
      return (
        <NumberField
          {...control}
          min={schema.minimum}
          max={schema.maximum}
          step={schema.type === "number" ? "any" : 1}
        />
      );
    }
    case "boolean":
      if (schema.isNullable) {
        const values = [undefined, true, false];
        const labels = [t("common.none"), t("common.yes"), t("common.no")];
        const control = controlProps<boolean>(props);
        const items = labels.map((label, id) => ({ id, label }));
        return (
          <Select
            {...control}
            items={items}
            value={values.indexOf(control.value ?? undefined)}
            onChange={(id) => scope.set(values[id])}
          />
        );
      }
      return (
        <Checkbox
          description={description}
          isDisabled={!scope.canEdit}
          isSelected={Boolean(scope.value ?? schema.default)}
          onChange={scope.set}
        >
          {label}
        </Checkbox>
      );
    default:
      return undefined;
  }
}

function parseJson(text: string): { value: unknown } | undefined {
  try {
    return { value: text.trim() ? JSON.parse(text) : undefined };
  } catch {
    return undefined;
  }
}

/** Edits a value whose structure the schema does not describe, such as the options of a custom driver. */
export function JsonField(props: FieldProps) {
  const { value, set } = props.scope;
  const [input, setInput] = useState<{ text: string; value: unknown }>();
  return (
    <TextField
      {...controlProps(props)}
      multiline
      className={styles.code}
      validate={(text) => (parseJson(text) ? null : t("settings.invalidJson"))}
      value={input && isEqual(input.value, value) ? input.text : (JSON.stringify(value, null, 2) ?? "")}
      onChange={(text) => {
        const parsed = parseJson(text);
        setInput({ text, value, ...parsed });
        if (parsed) set(parsed.value);
      }}
    />
  );
}
