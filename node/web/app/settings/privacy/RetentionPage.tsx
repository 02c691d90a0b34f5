import type { Schemas } from "@kaiwa/sdk";
import { api, unwrap, useCan, useNames } from "@/data";
import {
  ChoicesField,
  type Confirmation,
  Excerpt,
  FieldRow,
  Hint,
  inWorkspace,
  NumberField,
  QueuesField,
  ResourcePage,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Card, channelLabel, formatDate, formatDateTime } from "@/ui";
import styles from "./Privacy.module.css";
import { RetentionPolicyForm } from "./RetentionPolicyForm";

type Rule = Schemas["RetentionRule"];

const BUILT_IN_CHANNELS = ["web_chat", "email", "voice", "voicemail", "sms"];

const isDefault = ({ queues, channels }: Rule) => !queues?.length && !channels?.length;

function Effects({ preview, rule }: { preview: Schemas["RetentionPreview"]; rule: Rule | null }) {
  const { erased_now, erased_after_closing, held, erased_later, kept_indefinitely, retention_days: days } = preview;
  const notes = [
    erased_after_closing && t("privacy.effect.open", { count: erased_after_closing }),
    held && t("privacy.effect.held", { count: held }),
    erased_later && t("privacy.effect.later", { count: erased_later, date: formatDate(preview.next_expiry_ms ?? 0) }),
    kept_indefinitely && t("privacy.effect.kept", { count: kept_indefinitely }),
    days && days !== rule?.retention_days && t("privacy.effect.other", { days }),
    days && rule && t("privacy.effect.future", { days }),
    days && t("privacy.effect.reports"),
    !rule && t("privacy.effect.remaining"),
  ];
  return (
    <div className={styles.effects}>
      {erased_now ? (
        <Banner tone="danger">
          {t("privacy.effect.now", { count: erased_now, date: formatDateTime(preview.cutoff_ms ?? 0) })}
        </Banner>
      ) : (
        <p>{t("privacy.effect.none")}</p>
      )}
      {notes.filter(Boolean).map((note) => (
        <p key={String(note)}>{note}</p>
      ))}
    </div>
  );
}

/** Asks the server what a change would erase. If that fails, so does the change. */
async function confirmChange(rule: Rule | null, _saved: unknown, name: string): Promise<Confirmation> {
  const preview = await unwrap(
    api.POST("/v1/admin/tenants/{tenant}/retention/preview", { ...inWorkspace(), body: { name, rule } }),
  );
  const count = preview.erased_now;
  return {
    title: rule ? t("privacy.retention.confirm", { count }) : t("settings.delete", { name }),
    body: <Effects preview={preview} rule={rule} />,
    confirmLabel: rule ? t("privacy.retention.apply", { count }) : t("common.delete"),
  };
}

export function RetentionPage() {
  const { queueName } = useNames();
  const accounts = useResourceList("channel", { enabled: useCan("settings:read") }).data ?? [];
  const channels = new Set([...BUILT_IN_CHANNELS, ...accounts.map(({ resource }) => resource.channel)]);
  const periodOf = (rule: Rule) => t("privacy.retention.days", { days: rule.retention_days });
  const scopeOf = ({ queues = [], channels = [] }: Rule) =>
    [...queues.map(queueName), ...channels.map(channelLabel)].join(", ") || t("privacy.retention.default");
  return (
    <ResourcePage
      kind="retention_rule"
      newLabel={t("privacy.rule.new")}
      initial={{}}
      confirm={confirmChange}
      emptyHint={t("privacy.retention.none")}
      below={<RetentionPolicyForm />}
      columns={[
        { label: t("privacy.retention.period"), cell: ({ resource }) => periodOf(resource) },
        { label: t("privacy.retention.scope"), cell: ({ resource }) => <Excerpt>{scopeOf(resource)}</Excerpt> },
      ]}
      describe={(rule) => [
        [t("privacy.retention.period"), periodOf(rule)],
        [t("privacy.retention.scope"), scopeOf(rule)],
      ]}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <NumberField
              label={t("privacy.retention.field")}
              min={1}
              max={36_500}
              isRequired
              {...form.field("retention_days")}
              description={t("privacy.retention.field.hint")}
            />
          </Card>
          <Card title={t("privacy.retention.scope")}>
            <FieldRow>
              <QueuesField
                label={t("privacy.queues")}
                placeholder={t("privacy.queues.all")}
                {...form.field("queues")}
              />
              <ChoicesField
                label={t("privacy.channels")}
                placeholder={t("privacy.channels.all")}
                allowsCustom
                items={[...channels].map((id) => ({ id, label: channelLabel(id) }))}
                {...form.field("channels")}
              />
            </FieldRow>
            <Hint>
              {isDefault(form.value) ? t("privacy.retention.default.hint") : t("privacy.retention.limited.hint")}
            </Hint>
          </Card>
        </>
      )}
    </ResourcePage>
  );
}
