import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap, useDirectory, useSession } from "@/data";
import { Advanced, CopyField, FieldRow, inWorkspace, RenameField, type ResourceChange, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Card } from "@/ui";
import { ROUTING } from "./definitions";
import { usePolicyDraft } from "./draft";
import { PolicyPage } from "./PolicyPage";
import { controlsOf } from "./setting";

export function WorkspacePage() {
  const { form, policy, canEdit } = usePolicyDraft();
  const name = useDirectory().data?.workspace ?? "";
  const { tenant } = useSession();
  const signInName = useQuery({
    queryKey: [...keys.settings, "tenant"],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}", inWorkspace())),
  }).data?.name;
  const widgets = useResourceList("widget").data ?? [];

  /** A widget starts with the workspace's name as its title, which customers would otherwise keep seeing. */
  function retitleWidgets(text: string): ResourceChange[] {
    return widgets.flatMap(({ name: widget, resource, version }) => {
      const titles = Object.entries(resource.title ?? {});
      if (!titles.some(([, title]) => title === name)) return [];
      const title = Object.fromEntries(titles.map(([language, title]) => [language, title === name ? text : title]));
      return [{ kind: "widget", name: widget, resource: { ...resource, title }, expected_version: version }];
    });
  }

  const control = controlsOf(ROUTING, form.at("routing"), policy);
  return (
    <PolicyPage>
      <Card>
        <RenameField
          kind="workspace"
          name="default"
          label={t("policy.workspace.name")}
          description={t("policy.workspace.name.hint")}
          value={name}
          original={signInName}
          canEdit={canEdit}
          alsoChange={retitleWidgets}
        />
        {signInName && signInName !== name && (
          <CopyField
            label={t("policy.workspace.signIn")}
            description={t("policy.workspace.signIn.hint")}
            value={signInName}
          />
        )}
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
