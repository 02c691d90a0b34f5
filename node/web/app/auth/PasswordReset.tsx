import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Checkbox } from "@/ui";
import { AccountFields, AuthCard, AuthForm, BackButton } from "./AuthCard";
import { errorCode } from "./errors";
import { NewPasswordField } from "./fields";
import { enteredAccount, onExpired, proceed, show, useFlow } from "./flow";
import type { SubmitHandler } from "./useSubmit";

async function requestLink() {
  await unwrap(api.POST("/v1/password-reset", { body: enteredAccount() }));
  show({ name: "checkEmail" });
}

export function ForgotPassword() {
  const sendsEmail = useFlow((flow) => flow.options?.password_reset);
  return (
    <AuthCard title={t("auth.reset")} description={t(sendsEmail ? "auth.resetHint" : "auth.noEmail")}>
      {sendsEmail && (
        <AuthForm submitLabel={t("auth.sendLink")} onSubmit={requestLink}>
          <AccountFields />
        </AuthForm>
      )}
      <BackButton />
    </AuthCard>
  );
}

export function ChoosePassword({ token }: { token: string }) {
  const save: SubmitHandler = (field) => {
    const body = { token, password: field("password"), remove_passkeys: field("remove_passkeys") !== "" };
    return unwrap(api.POST("/v1/password-reset/confirm", { body })).then(proceed, (error) =>
      errorCode(error) === "passkey_required"
        ? show({ name: "signIn", notice: t("auth.savedUsePasskey") })
        : onExpired({ name: "resetExpired" })(error),
    );
  };
  return (
    <AuthCard title={t("auth.choosePassword")} description={t("auth.signsOutOthers")}>
      <AuthForm submitLabel={t("auth.savePassword")} onSubmit={save}>
        <NewPasswordField label={t("auth.newPassword")} />
        <Checkbox name="remove_passkeys" value="yes" description={t("auth.removePasskeysHint")}>
          {t("auth.removePasskeys")}
        </Checkbox>
      </AuthForm>
    </AuthCard>
  );
}
