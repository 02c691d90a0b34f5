import { useMutation } from "@tanstack/react-query";
import { Building2, KeyRound } from "lucide-react";
import { useRef } from "react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Button } from "@/ui";
import { AccountFields, AuthCard, AuthForm, BackButton } from "./AuthCard";
import { authErrorMessage, type ErrorMessages } from "./errors";
import { CodeField, PasswordField, RequiredField } from "./fields";
import { enteredAccount, onExpired, proceed, show, startSingleSignOn, useFlow } from "./flow";
import styles from "./SignInPage.module.css";
import type { SubmitHandler } from "./useSubmit";
import { getPasskey, supportsPasskeys } from "./webauthn";

const PASSKEY_ERRORS: ErrorMessages = {
  forbidden: "auth.disabled",
  invalid_credentials: "auth.passkeyUnknown",
  token_invalid: "auth.error.NotAllowedError",
};

async function signInWithPasskey() {
  const { token, options } = await unwrap(api.POST("/v1/login/passkey/options", { body: {} }));
  proceed(await unwrap(api.POST("/v1/login/passkey", { body: { token, credential: await getPasskey(options) } })));
}

const signInWithPassword: SubmitHandler = (field) =>
  unwrap(api.POST("/v1/login/password", { body: { ...enteredAccount(), password: field("password") } })).then(proceed);

export function SignIn({ notice, failure }: { notice?: string; failure?: string }) {
  const options = useFlow((flow) => flow.options);
  const workspace = useRef<HTMLInputElement>(null);
  const passkey = useMutation({ mutationFn: signInWithPasskey });
  const hasPasskeys = options?.passkeys && supportsPasskeys;
  return (
    <AuthCard title={t("auth.signIn")}>
      {notice && <Banner tone="neutral">{notice}</Banner>}
      {failure && <Banner tone="danger">{failure}</Banner>}
      <AuthForm
        submitLabel={t("auth.signIn")}
        onSubmit={signInWithPassword}
        messages={{
          forbidden: "auth.disabled",
          invalid_credentials: options?.workspace_required ? "auth.incorrectWithWorkspace" : "auth.incorrect",
        }}
      >
        <AccountFields workspaceRef={workspace} />
        <PasswordField />
      </AuthForm>
      <Button variant="ghost" className={styles.link} onPress={() => show({ name: "forgot" })}>
        {t("auth.forgot")}
      </Button>
      {(hasPasskeys || options?.sso) && (
        <div className={styles.alternatives}>
          <p className={styles.divider}>{t("auth.or")}</p>
          {hasPasskeys && (
            <Button size="lg" icon={KeyRound} isPending={passkey.isPending} onPress={() => passkey.mutate()}>
              {t("auth.passkey")}
            </Button>
          )}
          {passkey.error && <Banner tone="danger">{authErrorMessage(passkey.error, PASSKEY_ERRORS)}</Banner>}
          {options?.sso && (
            <Button
              size="lg"
              icon={Building2}
              onPress={() => workspace.current?.reportValidity() !== false && startSingleSignOn()}
            >
              {t("auth.sso")}
            </Button>
          )}
        </div>
      )}
    </AuthCard>
  );
}

export function SecondFactor({ token, isRecovery }: { token: string; isRecovery: boolean }) {
  const verify: SubmitHandler = (field) =>
    unwrap(api.POST("/v1/login/second-factor", { body: { token, code: field("code").trim() } })).then(
      proceed,
      onExpired({ name: "signIn", failure: t("auth.tookTooLong") }),
    );
  return (
    <AuthCard title={t("auth.twoFactor")} description={t(isRecovery ? "auth.recoveryHint" : "auth.codeHint")}>
      <AuthForm
        submitLabel={t("auth.verify")}
        onSubmit={verify}
        messages={{ invalid_credentials: isRecovery ? "auth.recoveryIncorrect" : "auth.codeIncorrect" }}
      >
        {isRecovery ? <RequiredField label={t("auth.recoveryCode")} name="code" autoComplete="off" /> : <CodeField />}
      </AuthForm>
      <Button
        variant="ghost"
        className={styles.link}
        onPress={() => show({ name: isRecovery ? "secondFactor" : "recoveryCode", token })}
      >
        {t(isRecovery ? "auth.useApp" : "auth.useRecovery")}
      </Button>
      <BackButton />
    </AuthCard>
  );
}
