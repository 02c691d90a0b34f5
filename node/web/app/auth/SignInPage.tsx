import { useEffect, useState } from "react";
import { LANGUAGES, language, nativeName, setLanguage, t } from "@/i18n";
import { Button, ErrorState, Logo, Spinner } from "@/ui";
import { AuthCard, BackButton } from "./AuthCard";
import { Enroll } from "./Enroll";
import { enteredAccount, type Step, show, start, useFlow } from "./flow";
import { FirstRun, Invitation } from "./Invitation";
import { ChoosePassword, ForgotPassword } from "./PasswordReset";
import { SecondFactor, SignIn } from "./SignIn";
import styles from "./SignInPage.module.css";

function CurrentStep({ step }: { step: Step }) {
  switch (step.name) {
    case "loading":
      return <Spinner size={20} />;
    case "failed":
      return (
        <AuthCard title={t("auth.signIn")}>
          <ErrorState compact error={step.error} onRetry={step.retry} />
        </AuthCard>
      );
    case "signIn":
      return <SignIn notice={step.notice} failure={step.failure} />;
    case "secondFactor":
    case "recoveryCode":
      return <SecondFactor token={step.token} isRecovery={step.name === "recoveryCode"} />;
    case "enroll":
      return <Enroll csrfToken={step.csrfToken} />;
    case "forgot":
      return <ForgotPassword />;
    case "checkEmail":
      return (
        <AuthCard title={t("auth.checkEmail")} description={t("auth.checkEmailHint", enteredAccount())}>
          <BackButton />
        </AuthCard>
      );
    case "reset":
      return <ChoosePassword token={step.token} />;
    case "resetExpired":
      return (
        <AuthCard title={t("auth.linkInvalid")} description={t("auth.resetExpired")}>
          <Button variant="primary" size="lg" onPress={() => show({ name: "forgot" })}>
            {t("auth.newLink")}
          </Button>
          <BackButton />
        </AuthCard>
      );
    case "invitation":
      return step.details.email ? (
        <Invitation token={step.token} details={step.details} />
      ) : (
        <FirstRun token={step.token} />
      );
    case "invitationExpired":
      return (
        <AuthCard title={t("auth.linkInvalid")} description={t("auth.invitationExpired")}>
          <BackButton />
        </AuthCard>
      );
  }
}

export function SignInPage() {
  const step = useFlow((flow) => flow.step);
  const [firstUrl] = useState(location.href);
  useEffect(() => {
    start(firstUrl);
    // Opening a link that differs only in its fragment does not load the page again.
    const restart = ({ newURL }: HashChangeEvent) => start(newURL);
    addEventListener("hashchange", restart);
    return () => removeEventListener("hashchange", restart);
  }, [firstUrl]);
  return (
    <main className={styles.page}>
      <p className={styles.brand}>
        <Logo size={32} />
        <span aria-hidden>kaiwa</span>
      </p>
      <CurrentStep key={step.name} step={step} />
      {/* Changing the language reloads the page, which would lose the token of another step. */}
      {step.name === "signIn" && (
        <div>
          {LANGUAGES.filter((code) => code !== language).map((code) => (
            <Button key={code} lang={code} variant="ghost" onPress={() => setLanguage(code)}>
              {nativeName(code)}
            </Button>
          ))}
        </div>
      )}
    </main>
  );
}
