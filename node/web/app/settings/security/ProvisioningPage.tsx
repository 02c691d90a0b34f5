import { Actions, CopyField, Loaded, randomHex, SettingsPage, useAction, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, Card, EmptyState, LinkButton } from "@/ui";
import { fetchSso, type Sso, saveSso, useSso } from "./sso";
import { useSecretDialog } from "./useSecretDialog";

function ScimCard({ sso: { scim_url, has_scim_token: isOn } }: { sso: Sso }) {
  const [dialog, run] = useAction();
  const [secretDialog, showSecret] = useSecretDialog(t("security.scim.token"));
  function setToken(token: string | undefined, label: string) {
    const body = t("security.scim.effect");
    async function save() {
      const { login } = await fetchSso();
      if (!login) return;
      await saveSso({ ...login, scim_token: token }, "scim_token");
      showSecret(token);
    }
    return run(save, isOn ? { question: { title: label, body, confirmLabel: label } } : {});
  }
  const createLabel = isOn ? t("security.scim.replace") : t("security.scim.create");
  const revokeLabel = t("security.scim.revoke");
  return (
    <Card
      title="SCIM 2.0"
      description={t("security.scim.hint")}
      action={<Badge tone={isOn ? "success" : undefined}>{isOn ? t("security.on") : t("security.off")}</Badge>}
    >
      <CopyField label={t("security.scim.url")} value={scim_url} />
      <Actions>
        <Button variant={isOn ? "secondary" : "primary"} onPress={() => setToken(randomHex(32), createLabel)}>
          {createLabel}
        </Button>
        {isOn && <Button onPress={() => setToken(undefined, revokeLabel)}>{revokeLabel}</Button>}
      </Actions>
      {dialog}
      {secretDialog}
    </Card>
  );
}

export function ProvisioningPage() {
  const { icon } = usePageLocation();
  const query = useSso();
  const action = (
    <LinkButton href="/settings/authentication" variant="primary">
      {t("security.scim.setUp")}
    </LinkButton>
  );
  return (
    <SettingsPage>
      <Loaded query={query}>
        {(sso) =>
          sso.configured ? (
            <ScimCard sso={sso} />
          ) : (
            <Card>
              <EmptyState icon={icon} title={t("security.scim.needsSso")} action={action} />
            </Card>
          )
        }
      </Loaded>
    </SettingsPage>
  );
}
