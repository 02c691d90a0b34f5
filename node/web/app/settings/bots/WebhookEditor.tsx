import { Advanced, ResourceEditor, SecretField } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, TextField } from "@/ui";
import { DeploymentFields, TimeoutFields } from "./DeploymentFields";
import { BOT_DEFAULTS } from "./queries";

export function WebhookEditor({ name }: { name?: string }) {
  return (
    <ResourceEditor
      kind="bot"
      name={name}
      newLabel={t("bots.new")}
      initial={BOT_DEFAULTS}
      validate={({ secret, queues }) => ({
        "/secret": !secret && t("settings.required"),
        "/queues": !name && !queues?.length && t("bots.problem.noQueues"),
      })}
      deleteEffect={() => t("bots.delete.hint")}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <TextField label={t("bots.webhook.url")} isRequired {...form.text("url")} />
            <SecretField label={t("bots.webhook.secret")} generate {...form.field("secret")} />
          </Card>
          <Card>
            <DeploymentFields form={form} />
            <Checkbox {...form.flag("enabled", true)}>{t("bots.enabled")}</Checkbox>
          </Card>
          <Advanced>
            <TimeoutFields form={form} />
          </Advanced>
        </>
      )}
    </ResourceEditor>
  );
}
