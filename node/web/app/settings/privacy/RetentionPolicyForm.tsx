import type { Schemas } from "@kaiwa/sdk";
import { api, unwrap } from "@/data";
import {
  type Confirmation,
  inWorkspace,
  Loaded,
  NumberField,
  refreshSettings,
  SettingsForm,
  useCanWrite,
  useConfirm,
  useForm,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Card, formatDate } from "@/ui";
import styles from "./Privacy.module.css";

type Policy = Schemas["RetentionPolicy"];

/** The name of a workspace's only policy. */
const NAME = "default";
const NO_LIMITS: Policy = {};

/** Asks the server what a policy would remove. If that fails, so does the change. */
async function describeEffects(body: Policy): Promise<Confirmation> {
  const preview = await unwrap(
    api.POST("/v1/admin/tenants/{tenant}/retention/policy-preview", { ...inWorkspace(), body }),
  );
  const { contacts_erased_now: contacts, contacts_held: held, contacts_with_conversations: waiting } = preview;
  const { report_days_removed: days, contacts_over_quota: overQuota } = preview;
  const removesNow = contacts + days > 0;
  return {
    title: t(removesNow ? "privacy.policy.confirm.now" : "privacy.policy.confirm"),
    confirmLabel: t(removesNow ? "privacy.policy.apply.now" : "privacy.policy.apply"),
    body: (
      <div className={styles.effects}>
        {contacts > 0 && (
          <Banner tone="danger">
            {t("privacy.policy.effect.contacts", { count: contacts, date: formatDate(preview.contact_cutoff_ms ?? 0) })}
          </Banner>
        )}
        {days > 0 && (
          <Banner tone="danger">
            {t("privacy.policy.effect.reports", { count: days, date: formatDate(preview.report_cutoff_ms ?? 0) })}
          </Banner>
        )}
        {overQuota > 0 && <Banner tone="danger">{t("privacy.policy.effect.quota", { count: overQuota })}</Banner>}
        {!removesNow && overQuota === 0 && <p>{t("privacy.policy.effect.none")}</p>}
        {waiting > 0 && <p>{t("privacy.policy.effect.waiting", { count: waiting })}</p>}
        {held > 0 && <p>{t("privacy.policy.effect.held", { count: held })}</p>}
      </div>
    ),
  };
}

function PolicyForm({ saved }: { saved: Policy }) {
  const [dialog, ask] = useConfirm();
  const form = useForm<Policy>({
    saved,
    save: async (body) => {
      if ((body.contact_days || body.report_days) && !(await ask(await describeEffects(body)))) return false;
      await unwrap(
        api.PUT("/v1/admin/tenants/{tenant}/resources/retention_policy/{name}", {
          ...inWorkspace({ name: NAME }),
          body,
        }),
      );
      await refreshSettings();
      return true;
    },
    canEdit: useCanWrite("retention_policy"),
  });
  return (
    <>
      <SettingsForm form={form}>
        <Card title={t("privacy.policy.title")}>
          {(["contact_days", "report_days"] as const).map((key) => (
            <NumberField
              key={key}
              label={t(`privacy.policy.${key}`)}
              description={t(`privacy.policy.${key}.hint`)}
              placeholder={t("privacy.policy.forever")}
              min={1}
              max={36_500}
              {...form.field(key)}
            />
          ))}
        </Card>
      </SettingsForm>
      {dialog}
    </>
  );
}

/** Edits how long inactive contacts and report data are kept. */
export function RetentionPolicyForm() {
  const query = useResourceList("retention_policy");
  return <Loaded query={query}>{([saved]) => <PolicyForm saved={saved?.resource ?? NO_LIMITS} />}</Loaded>;
}
