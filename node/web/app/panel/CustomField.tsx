import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { t } from "@/i18n";
import { Checkbox, Picker } from "@/ui";
import styles from "./Panel.module.css";
import { NO_VALUE, ValueButton } from "./ValueButton";

interface CustomFieldProps {
  label: string;
  field: Schemas["CustomField"];
  value?: Schemas["Attribute"];
  isDisabled: boolean;
  /** Resolves to whether the value was saved. `null` clears the field. */
  onSave: (value: Schemas["Attribute"] | null) => Promise<boolean>;
}

function TextInput({ label, field, value = "", isDisabled, onSave }: CustomFieldProps) {
  // Kept until it is saved, so that neither a colleague's change nor an error loses what was typed.
  const [draft, setDraft] = useState<string>();
  const [hasFailed, setFailed] = useState(false);
  const isNumber = field.type === "number";
  async function commit(input: HTMLInputElement) {
    if (draft === undefined) return;
    // A number input reports text that it cannot parse as empty, which would clear the field.
    if (!input.validity.valid) return setFailed(true);
    const text = draft.trim();
    const parsed = isNumber ? Number(text) : text;
    const isSaved = text === String(value) || (await onSave(text ? parsed : null));
    setFailed(!isSaved);
    if (isSaved) setDraft((current) => (current === draft ? undefined : current));
  }
  return (
    <input
      className={styles.value}
      aria-label={label}
      aria-invalid={hasFailed}
      type={isNumber ? "number" : "text"}
      step={isNumber ? "any" : undefined}
      maxLength={1000}
      placeholder={t(isDisabled ? "common.none" : "panel.addValue")}
      readOnly={isDisabled}
      value={draft ?? String(value)}
      onChange={(event) => setDraft(event.target.value)}
      onBlur={(event) => commit(event.target)}
      onKeyDown={(event) => {
        if (event.nativeEvent.isComposing) return;
        if (event.key === "Enter") void commit(event.currentTarget);
        if (event.key === "Escape" && draft !== undefined) {
          event.stopPropagation();
          setDraft(undefined);
          setFailed(false);
        }
      }}
    />
  );
}

/** The editor of a custom conversation field. Text is saved on Enter or when it loses the focus. */
export function CustomField(props: CustomFieldProps) {
  const { label, field, value, isDisabled, onSave } = props;
  if (field.type === "bool")
    return <Checkbox aria-label={label} isSelected={value === true} isDisabled={isDisabled} onChange={onSave} />;
  if (!field.choices?.length) return <TextInput {...props} />;
  return (
    <Picker
      label={label}
      items={[...field.choices.map((id) => ({ id, label: id })), { id: NO_VALUE, label: t("common.none") }]}
      selected={[String(value ?? NO_VALUE)]}
      onSelect={(id) => onSave(id === NO_VALUE ? null : id)}
    >
      <ValueButton label={label} value={value?.toString()} isDisabled={isDisabled} />
    </Picker>
  );
}
