import type { Schemas } from "@kaiwa/sdk";
import { Plus, X } from "lucide-react";
import { Actions, FieldRow, ListField, type Scope, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, Checkbox, IconButton, Select, TextField } from "@/ui";
import styles from "../Ai.module.css";
import { Fold } from "../Turn";
import type { Tool } from "./queries";

type Parameter = Schemas["AiToolParameter"];
const TYPES = ["string", "integer", "number", "boolean"] as const;

export const detailLabel = (path: string) => t("ai.detail", { path, name: path.replace(/^\w+\./, "") });

function ParameterFields({ form }: { form: Scope<Parameter> }) {
  const { from_contact, type = "string" } = form.value;
  const fields = useResourceList("customer_field").data?.map(({ name }) => `fields.${name}`) ?? [];
  const details = new Set(["email", "id", "phone", "name", ...fields, from_contact ?? "id"]);
  return (
    <div className={styles.stack}>
      <FieldRow>
        <TextField isRequired label={t("ai.parameter.name")} placeholder="order" {...form.text("name")} />
        <Select
          label={t("ai.parameter.from")}
          items={[
            { id: "model", label: t("ai.parameter.model") },
            ...[...details].map((id) => ({ id, label: detailLabel(id) })),
          ]}
          isDisabled={!form.canEdit}
          value={from_contact ?? "model"}
          onChange={(id) => form.patch({ from_contact: id === "model" ? undefined : id })}
        />
      </FieldRow>
      {!from_contact && (
        <TextField label={t("ai.parameter.description")} maxLength={300} {...form.text("description")} />
      )}
      <Fold
        summary={
          <span className={styles.muted}>
            {[
              `${t("ai.type")}: ${t(`ai.type.${type}`)}`,
              form.value.optional && t("common.optional"),
              form.value.values?.join(", "),
            ]
              .filter(Boolean)
              .join(" · ")}
          </span>
        }
      >
        <Select
          label={t("ai.type")}
          items={TYPES.map((id) => ({ id, label: t(`ai.type.${id}`) }))}
          {...form.field("type")}
          value={type}
        />
        {!from_contact && type === "string" && <ListField label={t("ai.parameter.values")} {...form.field("values")} />}
        {!from_contact && <Checkbox {...form.flag("optional")}>{t("common.optional")}</Checkbox>}
      </Fold>
    </div>
  );
}

export function ToolParameters({ form }: { form: Scope<Tool> }) {
  const list = form.at("parameters");
  const parameters = list.value ?? [];
  return (
    <Card title={t("ai.parameters")} description={t("ai.parameters.hint")}>
      {[...parameters.keys()].map((position) => (
        <div key={position} className={styles.parameter}>
          <ParameterFields form={list.at(position) as Scope<Parameter>} />
          {form.canEdit && (
            <IconButton
              size="sm"
              icon={X}
              label={t("common.remove")}
              onPress={() => list.set(parameters.toSpliced(position, 1))}
            />
          )}
        </div>
      ))}
      {!parameters.some(({ from_contact }) => from_contact) && (
        <Banner tone="warning">{t("ai.parameters.unbound")}</Banner>
      )}
      {form.canEdit && (
        <Actions>
          <Button size="sm" icon={Plus} onPress={() => list.set([...parameters, { name: "" }])}>
            {t("ai.parameter.add")}
          </Button>
        </Actions>
      )}
    </Card>
  );
}
