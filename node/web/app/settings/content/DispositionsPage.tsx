import { QueuesField, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, TextField } from "@/ui";
import { descriptionColumn, queuesColumn } from "./columns";

export function DispositionsPage() {
  return (
    <ResourcePage
      kind="disposition"
      newLabel={t("resources.disposition.new")}
      initial={{}}
      columns={[descriptionColumn(), queuesColumn()]}
      deleteEffect={() => t("resources.disposition.delete")}
    >
      {({ form, nameField }) => (
        <Card>
          {nameField}
          <TextField label={t("schema.description")} {...form.text("description")} />
          <QueuesField
            label={t("resources.availableIn")}
            placeholder={t("resources.allQueues")}
            {...form.field("queues")}
          />
        </Card>
      )}
    </ResourcePage>
  );
}
