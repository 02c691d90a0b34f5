import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";
import { credential } from "@/data/client";
import {
  inWorkspace,
  ListField,
  Loaded,
  NumberField,
  refreshSettings,
  SettingsForm,
  SettingsPage,
  useForm,
} from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox } from "@/ui";
import { AuditHistory } from "../privacy/AuditHistory";

type Policy = Schemas["SignInPolicy"];

const POLICY = "/v1/admin/tenants/{tenant}/sign-in-policy";

function PolicyForm({ saved }: { saved: Policy }) {
  const form = useForm<Policy>({
    saved,
    canEdit: true,
    async save(body) {
      await unwrap(api.PUT(POLICY, { ...inWorkspace(), body }));
      // The session tells this tab whether to report activity. A failed renewal is repeated.
      credential.renew().catch(() => {});
      return refreshSettings();
    },
  });
  return (
    <SettingsForm form={form}>
      <Card title={t("security.factors")}>
        <Checkbox description={t("security.factors.hint")} {...form.flag("require_second_factor")}>
          {t("security.factors.require")}
        </Checkbox>
      </Card>
      <Card title={t("security.sessions")} description={t("security.sessions.hint")}>
        <NumberField label={t("security.idleMinutes")} min={10} max={20160} {...form.field("idle_timeout_minutes")} />
        <NumberField label={t("security.maxHours")} min={1} max={336} {...form.field("session_max_hours")} />
      </Card>
      <Card title={t("security.networks")} description={t("security.networks.hint")}>
        <ListField label={t("security.networks.list")} {...form.field("allowed_networks")} />
      </Card>
    </SettingsForm>
  );
}

export function SignInPolicyPage() {
  const query = useQuery({
    queryKey: [...keys.settings, "sign-in-policy"],
    queryFn: () => unwrap(api.GET(POLICY, inWorkspace())),
    staleTime: 0,
  });
  return (
    <SettingsPage actions={<AuditHistory filter={({ action }) => action === "put_sign_in_policy"} />}>
      <Loaded query={query}>{(saved) => <PolicyForm saved={saved} />}</Loaded>
    </SettingsPage>
  );
}
