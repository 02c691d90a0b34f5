import { useState } from "react";
import { type EditorProps, isEqual } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, Select, TextField } from "@/ui";

/** The server's limit, which applies if the widget sets none. */
const MAX_MIB = 10;

/** Reads a list such as `.PNG, *.jpg pdf`. */
const toExtensions = (text: string) => [
  ...new Set(
    text
      .normalize("NFKC")
      .toLowerCase()
      .match(/[^\s,;、.*]+/g),
  ),
];

/** Edits which files customers can send. */
export function FilesCard({ form }: Pick<EditorProps<"widget">, "form">) {
  const [size, types] = [form.field("file_max_mib"), form.field("file_types")];
  const [typed, setTyped] = useState("");
  const extensions = types.value ?? [];
  const sizes = Array.from({ length: MAX_MIB }, (_, index) => index + 1);
  return (
    <Card title={t("widgets.files")} description={t("widgets.files.hint")}>
      <Checkbox
        isDisabled={!form.canEdit}
        isSelected={size.value !== 0}
        onChange={(isOn) => size.onChange(isOn ? undefined : 0)}
      >
        {t("widgets.files.allow")}
      </Checkbox>
      {size.value !== 0 && (
        <>
          <Select
            label={t("widgets.files.size")}
            items={sizes.map((mib) => ({ id: String(mib), label: t("widgets.files.megabytes", { count: mib }) }))}
            isDisabled={!form.canEdit}
            value={String(size.value ?? MAX_MIB)}
            onChange={(mib) => size.onChange(Number(mib) === MAX_MIB ? undefined : Number(mib))}
          />
          <TextField
            label={t("widgets.files.types")}
            description={t("widgets.files.types.hint")}
            placeholder={t("widgets.files.types.all")}
            isReadOnly={!form.canEdit}
            errorMessage={types.errorMessage && t("widgets.files.types.invalid")}
            value={isEqual(toExtensions(typed), extensions) ? typed : extensions.join(", ")}
            onChange={(text) => {
              const next = toExtensions(text);
              setTyped(text);
              types.onChange(next.length ? next : undefined);
            }}
          />
        </>
      )}
    </Card>
  );
}
