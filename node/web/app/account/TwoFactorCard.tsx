import type { Schemas } from "@kaiwa/sdk";
import { ShieldCheck } from "lucide-react";
import { Enrollment, RecoveryCodes } from "@/auth/totp";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Badge, Button, Card } from "@/ui";
import styles from "./AccountPage.module.css";
import { useSteps } from "./useSteps";

export function TwoFactorCard({ account }: { account: Schemas["OwnAccount"] }) {
  const steps = useSteps();

  const showCodes = ({ recovery_codes }: Schemas["RecoveryCodes"]) =>
    steps.show({
      title: t("account.recoveryCodes"),
      description: t("account.saveCodes"),
      content: <RecoveryCodes codes={recovery_codes} />,
      submitLabel: t("account.codesSaved"),
      isFinal: true,
      onSubmit: () => steps.finish(),
    });

  const setUp = () =>
    steps.withPassword(async (body) => {
      const enrollment = await unwrap(api.POST("/v1/me/totp", { body }));
      steps.show({
        title: t("auth.twoFactor"),
        description: t("account.scan"),
        content: <Enrollment {...enrollment} />,
        submitLabel: t("account.turnOn"),
        onSubmit: (field) =>
          unwrap(api.POST("/v1/me/totp/confirm", { body: { code: field("code").trim() } })).then(showCodes),
      });
    });

  const replaceCodes = () =>
    steps.show({
      title: t("account.replaceCodes"),
      description: t("account.replaceCodesHint"),
      submitLabel: t("account.replaceCodes"),
      onSubmit: () => steps.withPassword((body) => unwrap(api.POST("/v1/me/recovery-codes", { body })).then(showCodes)),
    });

  const turnOff = () =>
    steps.show({
      title: t("account.turnOffTitle"),
      description: t("account.turnOffHint"),
      submitLabel: t("account.turnOff"),
      isDanger: true,
      onSubmit: () =>
        steps.withPassword(async (body) => {
          await unwrap(api.POST("/v1/me/totp/disable", { body }));
          steps.finish(t("account.turnedOff"));
        }),
    });

  const isOn = account.totp_enabled;
  return (
    <Card
      title={t("auth.twoFactor")}
      description={isOn ? t("account.codesLeft", { count: account.recovery_codes_left }) : t("account.twoFactorHint")}
      action={
        isOn ? (
          <Badge tone="success" icon={ShieldCheck}>
            {t("account.on")}
          </Badge>
        ) : (
          <Button isPending={steps.isPending} onPress={() => steps.run(setUp)}>
            {t("account.setUp")}
          </Button>
        )
      }
    >
      {isOn && (
        <div className={styles.buttons}>
          <Button onPress={replaceCodes}>{t("account.replaceCodes")}</Button>
          <Button onPress={turnOff}>{t("account.turnOff")}</Button>
        </div>
      )}
      {steps.dialog}
    </Card>
  );
}
