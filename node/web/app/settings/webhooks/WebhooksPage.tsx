import {
  Advanced,
  type EditorProps,
  Excerpt,
  FieldRow,
  NumberField,
  OAuthClientFields,
  ResourcePage,
  SecretField,
} from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, TextField } from "@/ui";
import { DeliveryBadge, DeliveryCard } from "../delivery/Delivery";
import { Deliveries } from "./Deliveries";
import { EventPicker, modeOf } from "./EventPicker";
import { HeaderFields } from "./HeaderFields";

function WebhookFields({ form, nameField, saved }: EditorProps<"webhook">) {
  const secrets = form.at("secrets");
  const [first = "", second] = secrets.value;
  return (
    <>
      <Card>
        {nameField}
        <TextField
          isRequired
          type="url"
          label={t("outbound.webhook.url")}
          placeholder="https://"
          {...form.text("url")}
        />
        <SecretField
          generate
          label={t("outbound.webhook.secret")}
          description={t("outbound.webhook.secret.hint")}
          {...secrets.field(0)}
        />
        {(saved || form.value.paused) && (
          <Checkbox description={t("outbound.webhook.paused.hint")} {...form.flag("paused")}>
            {t("outbound.webhook.paused")}
          </Checkbox>
        )}
      </Card>
      <Card title={t("outbound.events")}>
        <EventPicker {...form.field("types")} />
      </Card>
      <Card title={t("outbound.headers")} description={t("outbound.headers.hint")}>
        <HeaderFields form={form.at("headers")} />
        <OAuthClientFields form={form.at("oauth")} />
      </Card>
      <Advanced defaultOpen={Boolean(second)}>
        <SecretField
          generate
          label={t("outbound.webhook.second")}
          description={t("outbound.webhook.second.hint")}
          {...secrets.field(1)}
          onChange={(name) => secrets.set(name ? [first, name] : [first])}
        />
        <FieldRow>
          <NumberField
            min={1}
            max={500}
            label={t("outbound.webhook.batch")}
            description={t("outbound.webhook.batch.hint")}
            {...form.field("batch_size")}
          />
          <NumberField
            min={1}
            max={256}
            label={t("outbound.webhook.concurrency")}
            placeholder={t("outbound.automatic")}
            {...form.field("concurrency")}
          />
        </FieldRow>
      </Advanced>
    </>
  );
}

export function WebhooksPage() {
  return (
    <ResourcePage
      kind="webhook"
      stayOnCreate
      newLabel={t("outbound.webhook.new")}
      initial={{ secrets: [""] }}
      validate={({ secrets, types }) => ({
        "/secrets/0": !secrets[0] && t("outbound.webhook.secret.missing"),
        "/types": types?.length === 0 && t("outbound.events.missing"),
      })}
      deleteEffect={() => t("outbound.webhook.delete")}
      columns={[
        {
          label: t("outbound.webhook.url"),
          cell: ({ resource }) => <Excerpt>{resource.url}</Excerpt>,
          isSecondary: true,
        },
        {
          label: t("outbound.events"),
          cell: ({ resource }) => t(`outbound.events.${modeOf(resource.types)}`),
          isSecondary: true,
        },
        { label: t("outbound.status"), cell: ({ name }) => <DeliveryBadge source="webhooks" name={name} /> },
      ]}
      aside={({ saved }) => saved && <DeliveryCard source="webhooks" name={saved.name} />}
      footer={({ saved }) => saved && <Deliveries name={saved.name} />}
    >
      {(editor) => <WebhookFields {...editor} />}
    </ResourcePage>
  );
}
