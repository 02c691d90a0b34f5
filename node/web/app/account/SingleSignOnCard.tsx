import type { Schemas } from "@kaiwa/sdk";
import type { ErrorMessages } from "@/auth/errors";
import { api, unwrap, useAdministrators, useCan, useSession } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card } from "@/ui";
import { useSteps } from "./useSteps";

const LINK_ERRORS: ErrorMessages = {
  forbidden: "account.signInAgain",
  unknown_login: "account.noSso",
  login_unavailable: "auth.error.sso_provider_error",
};

async function link() {
  location.assign((await unwrap(api.POST("/v1/me/sso", { body: {} }))).url);
}

export function SingleSignOnCard({ account }: { account: Schemas["OwnAccount"] }) {
  const names = useAdministrators();
  const steps = useSteps();
  const { tenant, agent } = useSession();
  // Without a password, unlinking could leave the user with no way to sign in.
  const canUnlink = useCan("members:write") && account.has_password;

  const unlink = () =>
    steps.show({
      title: t("account.unlink"),
      description: t("auth.signsOutOthers"),
      submitLabel: t("account.unlink"),
      isDanger: true,
      async onSubmit() {
        await unwrap(
          api.DELETE("/v1/admin/tenants/{tenant}/agents/{agent}/sso", { params: { path: { tenant, agent } } }),
        );
        steps.finish(t("account.unlinked"));
      },
    });

  return (
    <Card
      title={t("account.method.sso")}
      description={t(account.sso ? "account.linked" : "account.linkHint")}
      action={
        account.sso ? (
          canUnlink && <Button onPress={unlink}>{t("account.unlink")}</Button>
        ) : (
          <Button isPending={steps.isPending} onPress={() => steps.run(link, LINK_ERRORS)}>
            {t("account.link")}
          </Button>
        )
      }
    >
      {account.sso && !canUnlink && <Banner tone="neutral">{t("account.askToUnlink", { names })}</Banner>}
      {steps.dialog}
    </Card>
  );
}
