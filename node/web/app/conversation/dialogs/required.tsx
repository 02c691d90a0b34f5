import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { displayName, useResources } from "@/data";
import { t } from "@/i18n";
import { Radio, RadioGroup, Select, TextField } from "@/ui";
import type { RequiredQuestion } from "../required";
import { FormDialog } from "./FormDialog";

interface InputProps {
  name: string;
  field?: Schemas["CustomField"];
  value?: string;
  isRequired?: boolean;
  autoFocus?: boolean;
  onChange: (value: string) => void;
}

/** The input for a conversation field. `fieldValue` converts its text. */
export function FieldInput({ name, field, value, ...props }: InputProps) {
  const common = {
    ...props,
    label: displayName("conversation_field", name),
    description: field?.description,
  };
  const items =
    field?.type === "bool"
      ? (["yes", "no"] as const).map((id) => ({ id, label: t(`conversation.required.${id}`) }))
      : field?.choices?.map((id) => ({ id, label: id }));
  if (items?.length) {
    const none = props.isRequired ? [] : [{ id: "", label: t("common.none") }];
    return <Select<string> {...common} items={[...none, ...items]} value={value} />;
  }
  return (
    <TextField
      {...common}
      {...(field?.type === "number" ? { type: "number", step: "any" } : { maxLength: 1000, pattern: ".*\\S.*" })}
      autoComplete="off"
      value={value ?? ""}
    />
  );
}

/** Converts the text of a `FieldInput` to the API's type. */
export function fieldValue(text: string, field?: Schemas["CustomField"]): Schemas["Attribute"] {
  return field?.type === "number" ? Number(text) : field?.type === "bool" ? text === "yes" : text;
}

/** Returns the inputs for the conversation fields with these names, and their values in the API's types. */
export function useFieldInputs(names: string[]) {
  const definitions = useResources("conversation_field").data;
  const [texts, setTexts] = useState<Record<string, string>>({});
  const fields = names.map((name) => ({ name, field: definitions?.find((one) => one.name === name)?.resource }));
  const inputs = fields.map(({ name, field }, index) => (
    <FieldInput
      key={name}
      isRequired
      {...{ name, field }}
      autoFocus={index === 0}
      value={texts[name]}
      onChange={(text) => setTexts((before) => ({ ...before, [name]: text }))}
    />
  ));
  const values = fields.map(({ name, field }) => [name, fieldValue(texts[name]?.trim() ?? "", field)] as const);
  return { inputs, values: Object.fromEntries(values) };
}

/** Asks for the values without which one or several conversations cannot be resolved. */
export function RequiredDialog({ conversations, fields, disposition, answer }: RequiredQuestion) {
  const { inputs, values } = useFieldInputs(fields);
  const [choice, setChoice] = useState("");
  const dispositions = useResources("disposition").data?.filter(
    ({ resource: { queues } }) => !queues?.length || conversations.every(({ queue }) => queues.includes(queue ?? "")),
  );
  const label = t("conversation.disposition");
  const counts = { count: conversations.length, number: conversations[0]?.number };
  return (
    <FormDialog
      title={t("conversation.required.title")}
      description={t("conversation.required.description", counts)}
      submitLabel={t("conversation.required.submit")}
      onSubmit={() => answer({ fields: values, disposition: choice.trim() || undefined })}
      onClose={() => answer()}
    >
      {inputs}
      {disposition && dispositions?.length === 0 && (
        <TextField isRequired label={label} maxLength={64} value={choice} onChange={setChoice} />
      )}
      {disposition && Boolean(dispositions?.length) && (
        <RadioGroup isRequired label={label} value={choice || null} onChange={setChoice}>
          {dispositions?.map(({ name, resource }) => (
            <Radio key={name} value={name} description={resource.description}>
              {displayName("disposition", name)}
            </Radio>
          ))}
        </RadioGroup>
      )}
    </FormDialog>
  );
}
