import { useNames } from "@/data";
import { t } from "@/i18n";
import { Card, Radio, RadioGroup, TextField } from "@/ui";
import {
  Advanced,
  type EditorProps,
  Excerpt,
  QueueField,
  ResourceField,
  ResourcePage,
  SchemaForm,
  SecretField,
} from "../kit";
import { ActivationCard, BotBadge } from "./Activation";

function Fields({ form, nameField, saved }: EditorProps<"bot">) {
  const isWebhook = form.value.url != null;
  function setType(type: string) {
    const { flow, url = "", secret } = saved?.resource ?? {};
    form.patch(type === "flow" ? { flow, url: undefined, secret: undefined } : { flow: undefined, url, secret });
  }
  return (
    <>
      <Card>
        {nameField}
        <RadioGroup
          label={t("resources.bot.type")}
          isDisabled={!form.canEdit}
          value={isWebhook ? "webhook" : "flow"}
          onChange={setType}
        >
          <Radio value="flow">{t("resources.bot.flow")}</Radio>
          <Radio value="webhook">{t("resources.bot.webhook")}</Radio>
        </RadioGroup>
        {isWebhook ? (
          <>
            <TextField
              label={t("resources.webhookUrl")}
              isRequired
              {...form.text("url")}
              onChange={(url) => form.patch({ url })}
            />
            <SecretField label={t("resources.alias.signing")} generate {...form.field("secret")} />
          </>
        ) : (
          <ResourceField
            kind="flow"
            label={t("schema.flow")}
            description={t("resources.bot.flowHint")}
            {...form.field("flow")}
          />
        )}
        <QueueField
          label={t("schema.handoff_queue")}
          description={t("resources.bot.handoffHint")}
          {...form.field("handoff_queue")}
        />
      </Card>
      <Advanced>
        <SchemaForm schema="Bot" form={form} omit={["flow", "url", "secret", "handoff_queue"]} />
      </Advanced>
    </>
  );
}

export function BotsPage() {
  const { queueName } = useNames();
  return (
    <ResourcePage
      kind="bot"
      newLabel={t("resources.bot.new")}
      initial={{ timeout_ms: 20_000, close_after_ms: 3 * 86_400_000 }}
      stayOnCreate
      validate={({ flow, url, secret, handoff_queue }) => ({
        [url ? "/secret" : "/flow"]: !(url ? secret : flow) && t("settings.required"),
        "/handoff_queue": !handoff_queue && t("settings.required"),
      })}
      columns={[
        {
          label: t("resources.bot.type"),
          cell: ({ resource }) => <Excerpt>{resource.flow ?? resource.url}</Excerpt>,
          isSecondary: true,
        },
        {
          label: t("schema.handoff_queue"),
          cell: ({ resource }) => queueName(resource.handoff_queue),
          isSecondary: true,
        },
        { label: t("resources.status"), cell: ({ name }) => <BotBadge name={name} />, isCompact: true },
      ]}
      aside={({ saved }) => saved && <ActivationCard bot={saved} />}
      deleteEffect={() => t("resources.bot.delete")}
    >
      {(editor) => <Fields {...editor} />}
    </ResourcePage>
  );
}
