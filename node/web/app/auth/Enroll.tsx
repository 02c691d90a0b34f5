/** The step at which a person sets up the second factor that their workspace requires. */
import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Button } from "@/ui";
import { AuthCard, AuthForm, BackButton } from "./AuthCard";
import { errorCode } from "./errors";
import { RequiredField } from "./fields";
import { proceed, show, useFlow } from "./flow";
import { Enrollment, RecoveryCodes } from "./totp";
import type { SubmitHandler } from "./useSubmit";
import { createPasskey, supportsPasskeys } from "./webauthn";

const finish = async () => proceed(await unwrap(api.GET("/v1/session")));

/** Returns to the sign-in form once the sign-in is too old to add a credential. */
function onStale(error: unknown) {
  if (!["password_required", "session_expired"].includes(errorCode(error))) throw error;
  show({ name: "signIn", notice: t("auth.tookTooLong") });
}

export function Enroll({ csrfToken }: { csrfToken: string }) {
  const hasPasskeys = useFlow((flow) => flow.options?.passkeys) && supportsPasskeys;
  const [usesPasskey, setUsesPasskey] = useState(false);
  const [enrollment, setEnrollment] = useState<Schemas["TotpEnrollment"]>();
  const [codes, setCodes] = useState<string[]>();
  // The session gets no bearer token until it has a second factor, so these requests use its cookie.
  const headers = { "x-csrf-token": csrfToken };

  const start = () => unwrap(api.POST("/v1/me/totp", { headers, body: {} })).then(setEnrollment, onStale);
  const confirm: SubmitHandler = (field) =>
    unwrap(api.POST("/v1/me/totp/confirm", { headers, body: { code: field("code").trim() } })).then(
      ({ recovery_codes }) => setCodes(recovery_codes),
      onStale,
    );
  async function addPasskey(name: string) {
    const { token, options } = await unwrap(api.POST("/v1/me/passkeys/options", { headers, body: {} }));
    const credential = await createPasskey(options);
    await unwrap(api.POST("/v1/me/passkeys", { headers, body: { token, name, credential } }));
    await finish();
  }

  if (codes) {
    return (
      <AuthCard key="codes" title={t("account.recoveryCodes")} description={t("account.saveCodes")}>
        <AuthForm submitLabel={t("account.codesSaved")} onSubmit={finish}>
          <RecoveryCodes codes={codes} />
        </AuthForm>
      </AuthCard>
    );
  }
  if (enrollment) {
    return (
      <AuthCard key="totp" title={t("auth.twoFactor")} description={t("account.scan")}>
        <AuthForm submitLabel={t("account.turnOn")} onSubmit={confirm}>
          <Enrollment {...enrollment} />
        </AuthForm>
        <BackButton />
      </AuthCard>
    );
  }
  if (usesPasskey) {
    return (
      <AuthCard key="passkey" title={t("account.addPasskey")}>
        <AuthForm
          submitLabel={t("account.createPasskey")}
          messages={{ passkey_rejected: "account.passkeyRejected" }}
          onSubmit={(field) => addPasskey(field("name")).catch(onStale)}
        >
          <RequiredField label={t("account.passkeyName")} name="name" maxLength={64} autoComplete="off" />
        </AuthForm>
        <Button variant="ghost" onPress={() => setUsesPasskey(false)}>
          {t("auth.enrollApp")}
        </Button>
      </AuthCard>
    );
  }
  return (
    <AuthCard title={t("auth.enroll")}>
      <AuthForm submitLabel={t("auth.enrollApp")} onSubmit={start}>
        <p>{t("auth.enrollHint")}</p>
      </AuthForm>
      {hasPasskeys && (
        <Button size="lg" onPress={() => setUsesPasskey(true)}>
          {t("account.addPasskey")}
        </Button>
      )}
      <BackButton />
    </AuthCard>
  );
}
