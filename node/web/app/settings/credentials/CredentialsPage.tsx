import { Actions, Excerpt, generateSecret, ListField, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, CopyButton, TextField } from "@/ui";

export function CredentialsPage() {
  return (
    <ResourcePage
      kind="secret"
      newLabel={t("resources.secret.new")}
      initial={{}}
      columns={[
        {
          label: t("schema.hosts"),
          cell: ({ resource }) => <Excerpt>{resource.hosts?.join(", ") ?? t("resources.secret.anyHost")}</Excerpt>,
        },
      ]}
      deleteEffect={() => t("resources.secret.delete")}
    >
      {({ form, nameField, saved }) => (
        <Card>
          {nameField}
          {form.canEdit && (
            <>
              <TextField
                label={t("schema.value")}
                description={saved && t("resources.secret.valueHint")}
                multiline
                isRequired={!saved}
                autoComplete="off"
                spellCheck="false"
                {...form.text("value")}
              />
              <Actions>
                <Button size="sm" onPress={() => form.patch({ value: generateSecret() })}>
                  {t("settings.secret.generate")}
                </Button>
                {form.value.value && <CopyButton text={form.value.value} />}
              </Actions>
            </>
          )}
          <ListField label={t("schema.hosts")} description={t("resources.secret.hostsHint")} {...form.field("hosts")} />
        </Card>
      )}
    </ResourcePage>
  );
}
