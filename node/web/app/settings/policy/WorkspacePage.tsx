import { useDirectory, useSession } from "@/data";
import { Advanced, CopyField, FieldRow } from "@/forms";
import { t } from "@/i18n";
import { Card } from "@/ui";
import { ROUTING } from "./definitions";
import { usePolicyDraft } from "./draft";
import { PolicyPage } from "./PolicyPage";
import { controlsOf } from "./setting";

export function WorkspacePage() {
  const { form, policy } = usePolicyDraft();
  const name = useDirectory().data?.workspace ?? "";
  const { tenant } = useSession();
  const control = controlsOf(ROUTING, form.at("routing"), policy);
  return (
    <PolicyPage>
      <Card>
        <CopyField label={t("policy.workspace.name")} description={t("policy.workspace.name.hint")} value={name} />
        {control("time_zone")}
      </Card>
      <Card title={t("policy.workspace.routing")}>
        {control("cross_queue")}
        <FieldRow>
          {control("open_per_channel")}
          {control("fcr_window_ms")}
        </FieldRow>
      </Card>
      <Advanced>
        <FieldRow>
          {control("batch_max")}
          {control("evict_after_ms")}
        </FieldRow>
        <CopyField label={t("policy.workspace.id")} description={t("policy.workspace.id.hint")} value={tenant} />
      </Advanced>
    </PolicyPage>
  );
}
