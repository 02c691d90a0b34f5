import type { Schemas } from "@kaiwa/sdk";
import { ListField, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, Select, TextField } from "@/ui";
import { descriptionColumn } from "./columns";

const TYPES = ["text", "dropdown", "number", "bool"] as const;

/** A dropdown is stored as a text field with choices. */
const typeOf = ({ type = "text", choices }: Schemas["CustomField"]) => (choices ? "dropdown" : type);

function FieldsPage({ kind }: { kind: "conversation_field" | "customer_field" }) {
  return (
    <ResourcePage
      kind={kind}
      newLabel={t("resources.field.new")}
      initial={{ type: "text" }}
      validate={({ choices }) => ({ "/choices": choices?.length === 0 && t("settings.required") })}
      columns={[
        { label: t("schema.type"), cell: ({ resource }) => t(`resources.field.${typeOf(resource)}`) },
        descriptionColumn(),
      ]}
      deleteEffect={() => t("resources.field.delete")}
    >
      {({ form, nameField, saved }) => (
        <Card>
          {nameField}
          <Select
            label={t("schema.type")}
            description={saved && t("resources.field.typeHint")}
            items={TYPES.map((id) => ({ id, label: t(`resources.field.${id}`) }))}
            isDisabled={!form.canEdit}
            value={typeOf(form.value)}
            onChange={(type) =>
              form.patch(
                type === "dropdown"
                  ? { type: "text", choices: form.value.choices ?? saved?.resource.choices ?? [] }
                  : { type, choices: undefined },
              )
            }
          />
          {form.value.choices && <ListField label={t("schema.options")} {...form.field("choices")} />}
          <TextField label={t("schema.description")} {...form.text("description")} />
          {kind === "conversation_field" && (
            <Checkbox description={t("resources.field.requiredHint")} {...form.flag("required")}>
              {t("resources.field.required")}
            </Checkbox>
          )}
        </Card>
      )}
    </ResourcePage>
  );
}

export const ConversationFieldsPage = () => <FieldsPage kind="conversation_field" />;
export const ContactFieldsPage = () => <FieldsPage kind="customer_field" />;
