import { ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, Checkbox, TextField } from "@/ui";
import { descriptionColumn } from "./columns";

export function TagsPage() {
  return (
    <ResourcePage
      kind="tag"
      newLabel={t("resources.tag.new")}
      initial={{}}
      columns={[
        descriptionColumn(),
        {
          label: t("resources.status"),
          cell: ({ resource }) =>
            resource.archived ? (
              <Badge>{t("schema.archived")}</Badge>
            ) : (
              <Badge tone="success">{t("resources.active")}</Badge>
            ),
          isCompact: true,
        },
      ]}
      deleteEffect={() => t("resources.tag.delete")}
    >
      {({ form, nameField, saved }) => (
        <Card>
          {nameField}
          <TextField
            label={t("schema.description")}
            description={t("resources.tag.descriptionHint")}
            {...form.text("description")}
          />
          {saved && (
            <Checkbox description={t("resources.tag.archivedHint")} {...form.flag("archived")}>
              {t("schema.archived")}
            </Checkbox>
          )}
        </Card>
      )}
    </ResourcePage>
  );
}
