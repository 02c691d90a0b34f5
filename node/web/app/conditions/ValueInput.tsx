import { ChevronDown } from "lucide-react";
import { useState } from "react";
import { Button } from "react-aria-components";
import { useCompanies } from "@/contacts/queries";
import { t } from "@/i18n";
import { Picker, Tag, TextField } from "@/ui";
import styles from "./Conditions.module.css";
import { useCompanyChoices } from "./companies";
import { type FieldDefinition, valueLabel } from "./fields";

/** The trigger of a `Picker`, in the shape of a select box. */
export function PickerButton({
  label,
  text,
  isDisabled,
  isInvalid,
}: {
  label: string;
  text: string;
  isDisabled?: boolean;
  isInvalid?: boolean;
}) {
  const shown = text || t("conditions.choose");
  return (
    <Button
      className={styles.box}
      aria-label={t("inbox.filter.chip", { label, value: shown })}
      isDisabled={isDisabled}
      data-invalid={isInvalid || undefined}
      data-empty={!text || undefined}
    >
      <span>{shown}</span>
      <ChevronDown size={14} />
    </Button>
  );
}

interface ValueProps {
  definition: FieldDefinition;
  values: string[];
  onChange: (values: string[]) => void;
  isSingle: boolean;
  isDisabled?: boolean;
  /** The ID of the element with the error message, if there is one. */
  errorId?: string;
}

function Choices({
  definition,
  values,
  onChange,
  isSingle,
  isDisabled,
  errorId,
  onSearch,
}: ValueProps & { onSearch?: (text: string) => void }) {
  const choices = definition.choices ?? [];
  // A value that is no longer on offer stays in the list, so that it can be removed.
  const missing = values.filter((value) => !choices.some(({ id }) => id === value));
  const toggled = (id: string) => (values.includes(id) ? values.filter((other) => other !== id) : [...values, id]);
  return (
    <Picker
      label={definition.label}
      items={[...choices, ...missing.map((id) => ({ id, label: valueLabel(definition, id) }))]}
      multiple={!isSingle}
      selected={values}
      onSearch={onSearch}
      onOpenChange={() => onSearch?.("")}
      onSelect={(id) => onChange(isSingle ? [id] : toggled(id))}
    >
      <PickerButton
        label={t("conditions.value")}
        text={values.map((value) => valueLabel(definition, value)).join(", ")}
        isDisabled={isDisabled}
        isInvalid={Boolean(errorId)}
      />
    </Picker>
  );
}

function Companies(props: ValueProps) {
  const [text, setText] = useState("");
  const page = useCompanies({ text, enabled: !props.isDisabled }).data?.pages[0];
  const found = (page?.companies ?? []).map(({ company, name }) => ({ id: company, label: name }));
  const others = useCompanyChoices(props.values).filter((chosen) => !found.some(({ id }) => id === chosen.id));
  return <Choices {...props} definition={{ ...props.definition, choices: [...found, ...others] }} onSearch={setText} />;
}

/** Several texts. The one being typed already counts as a value, so saving cannot lose it. */
function Texts({ values, onChange, isDisabled, errorId }: ValueProps) {
  const [input, setInput] = useState("");
  const isTyping = values.at(-1) === input.trim();
  const finished = [...new Set(isTyping ? values.slice(0, -1) : values)];
  return (
    <div className={styles.texts} data-invalid={Boolean(errorId) || undefined} data-disabled={isDisabled || undefined}>
      {finished.map((value) => (
        <Tag
          key={value}
          isPlain
          onRemove={isDisabled ? undefined : () => onChange(values.filter((other) => other !== value))}
        >
          {value}
        </Tag>
      ))}
      {!isDisabled && (
        <input
          aria-label={t("conditions.value")}
          aria-invalid={Boolean(errorId)}
          aria-describedby={errorId}
          placeholder={t(finished.length > 0 ? "conditions.anotherValue" : "conditions.firstValue")}
          value={isTyping ? input : ""}
          onChange={({ target: { value } }) => {
            setInput(value);
            onChange([...finished, value.trim()].filter(Boolean));
          }}
          onKeyDown={(event) => {
            // Safari reports the Enter that confirms IME input only by its key code.
            if (event.nativeEvent.isComposing || event.keyCode === 229) return;
            if (event.key === "Backspace" && !isTyping && !event.repeat) onChange(finished.slice(0, -1));
            if (event.key !== "Enter") return;
            event.preventDefault();
            setInput("");
            onChange([...new Set(values)]);
          }}
        />
      )}
    </div>
  );
}

/** Edits the values of one condition with the control that suits its field. */
export function ValueInput(props: ValueProps) {
  const { definition, values, onChange, isSingle, isDisabled, errorId } = props;
  if (definition.id === "company") return <Companies {...props} />;
  if (definition.choices) return <Choices {...props} />;
  if (!isSingle) return <Texts {...props} />;
  return (
    <TextField
      aria-label={t("conditions.value")}
      aria-describedby={errorId}
      validationBehavior="aria"
      isInvalid={Boolean(errorId)}
      isDisabled={isDisabled}
      value={values[0] ?? ""}
      onChange={(text) => onChange([text.normalize("NFKC").trim()].filter(Boolean))}
    />
  );
}
