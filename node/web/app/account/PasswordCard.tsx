import { NewPasswordField } from "@/auth/fields";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Button, Card } from "@/ui";
import { CurrentPasswordField, useSteps } from "./useSteps";

export function PasswordCard() {
  const steps = useSteps();
  const change = () =>
    steps.show({
      title: t("account.changePassword"),
      description: t("auth.signsOutOthers"),
      content: (
        <>
          <CurrentPasswordField />
          <NewPasswordField label={t("auth.newPassword")} />
        </>
      ),
      submitLabel: t("auth.savePassword"),
      async onSubmit(field) {
        const body = { current_password: field("current_password"), password: field("password") };
        await unwrap(api.POST("/v1/me/password", { body }));
        steps.finish(t("account.passwordChanged"));
      },
    });
  return (
    <Card
      title={t("auth.password")}
      description={t("account.passwordHint")}
      action={<Button onPress={change}>{t("account.changePassword")}</Button>}
    >
      {steps.dialog}
    </Card>
  );
}
