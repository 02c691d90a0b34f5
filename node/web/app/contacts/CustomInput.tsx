import { t } from "@/i18n";
import { Select, TextField } from "@/ui";
import { fieldText } from "./display";
import type { CustomField } from "./fields";

/** The input for a contact field, whose value is text of any type until `parseValue` converts it. */
export function CustomInput({
  field,
  ...input
}: {
  field: CustomField;
  label: string;
  value: string;
  onChange: (value: string) => void;
}) {
  const choices = field.type === "bool" ? [true, false] : (field.choices ?? []);
  if (choices.length > 0) {
    const items = choices.map((choice) => ({ id: String(choice), label: fieldText(choice) }));
    return (
      <Select {...input} description={field.description} items={[{ id: "", label: t("contacts.notSet") }, ...items]} />
    );
  }
  return (
    <TextField
      {...input}
      description={field.description}
      {...(field.type === "number" && { type: "number", step: "any" })}
    />
  );
}
