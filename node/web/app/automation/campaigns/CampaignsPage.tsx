import { useTemplates } from "@/composer/templates/queries";
import { TemplateEditor } from "@/composer/templates/TemplateEditor";
import { displayName, useNames, useResources } from "@/data";
import {
  Advanced,
  ChoiceField,
  type EditorProps,
  Excerpt,
  FieldRow,
  NumberField,
  QueueField,
  ResourcePage,
  useResourceList,
} from "@/forms";
import { BROWSER_ZONE, TimeZoneField } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Banner, Card, ChannelIcon, TextField } from "@/ui";
import { SendCard } from "./SendCard";

function CampaignFields({ form, nameField }: EditorProps<"campaign">) {
  const accounts = useResourceList("channel").data ?? [];
  const fields = useResources("customer_field").data ?? [];
  const isEmail = accounts.some(({ name, resource }) => name === form.value.account && resource.email);
  const templates = useTemplates(!isEmail && form.value.account);
  return (
    <>
      <Card>
        {nameField}
        <FieldRow>
          <ChoiceField
            label={t("outbound.campaign.account")}
            items={accounts.map(({ name, display_name, resource }) => ({
              id: name,
              label: display_name ?? resource.email?.address ?? displayName("channel", name),
              leading: <ChannelIcon channel={resource.channel} />,
            }))}
            {...form.field("account")}
            onChange={(account) => account !== form.value.account && form.patch({ account, template: undefined })}
          />
          <QueueField label={t("outbound.campaign.queue")} {...form.field("queue")} />
        </FieldRow>
        {(isEmail || form.value.subject) && (
          <TextField label={t("outbound.campaign.subject")} {...form.text("subject")} />
        )}
        {templates.isSupported || form.value.template ? (
          <TemplateEditor
            allowsVariables
            templates={templates}
            description={t("outbound.campaign.template.hint", { variable: "{{ name }}" })}
            {...form.field("template")}
            errorMessage={[...form.at("template").errors, ...form.at("text").errors][0]?.detail}
            onChange={(template) => form.patch({ template, text: undefined })}
          />
        ) : (
          <TextField
            isRequired
            multiline
            rows={4}
            label={t("outbound.campaign.text")}
            description={t("outbound.campaign.text.hint", { variable: "{{ name }}" })}
            {...form.text("text")}
          />
        )}
      </Card>
      <Card title={t("outbound.consent")}>
        <ChoiceField
          isOptional
          label={t("outbound.consent.field")}
          description={t("outbound.consent.field.hint")}
          items={fields
            .filter(({ resource }) => resource.type === "bool")
            .map(({ name }) => ({ id: name, label: displayName("customer_field", name) }))}
          {...form.field("consent_field")}
        />
        {!form.value.consent_field && <Banner tone="warning">{t("outbound.consent.none")}</Banner>}
      </Card>
      <Card title={t("outbound.hours")} description={t("outbound.hours.hint")}>
        <FieldRow>
          <TextField isRequired type="time" label={t("outbound.hours.from")} {...form.text("start_time")} />
          <TextField isRequired type="time" label={t("outbound.hours.until")} {...form.text("end_time")} />
          <TimeZoneField label={t("outbound.hours.zone")} {...form.field("time_zone")} />
        </FieldRow>
      </Card>
      <Advanced>
        <FieldRow>
          <NumberField
            min={1}
            max={60_000}
            placeholder="60"
            label={t("outbound.campaign.rate")}
            {...form.field("per_minute_max")}
          />
          <NumberField
            min={1}
            max={100}
            placeholder="10"
            label={t("outbound.campaign.replies")}
            description={t("outbound.campaign.replies.hint")}
            {...form.field("expected_reply_percent")}
          />
          <NumberField
            min={1}
            max={168}
            placeholder="24"
            label={t("outbound.campaign.window")}
            description={t("outbound.campaign.window.hint")}
            {...form.field("reply_window_hours")}
          />
        </FieldRow>
      </Advanced>
    </>
  );
}

export function CampaignsPage() {
  const { queueName } = useNames();
  return (
    <ResourcePage
      kind="campaign"
      stayOnCreate
      newLabel={t("outbound.campaign.new")}
      initial={{ start_time: "09:00", end_time: "20:00", time_zone: BROWSER_ZONE }}
      validate={({ account, queue, text, template, start_time = "", end_time = "" }) => ({
        "/account": !account && t("settings.required"),
        "/queue": !queue && t("settings.required"),
        "/template": !text && !template && t("composer.template.missing"),
        "/end_time": end_time <= start_time && t("outbound.hours.reversed"),
      })}
      deleteEffect={() => t("outbound.campaign.delete")}
      columns={[
        {
          label: t("outbound.campaign.text"),
          cell: ({ resource }) => <Excerpt>{resource.template?.name ?? resource.text}</Excerpt>,
          isSecondary: true,
        },
        { label: t("outbound.campaign.account"), cell: ({ resource }) => displayName("channel", resource.account) },
        { label: t("outbound.campaign.queue"), cell: ({ resource }) => queueName(resource.queue), isSecondary: true },
      ]}
      aside={({ saved, form }) => saved && <SendCard campaign={saved} isDirty={form.isDirty} />}
    >
      {(editor) => <CampaignFields {...editor} />}
    </ResourcePage>
  );
}
