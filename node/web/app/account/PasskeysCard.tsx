import type { Schemas } from "@kaiwa/sdk";
import { KeyRound, Pencil } from "lucide-react";
import { RequiredField } from "@/auth/fields";
import { createPasskey, supportsPasskeys } from "@/auth/webauthn";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card, formatDateTime, IconButton } from "@/ui";
import styles from "./AccountPage.module.css";
import { useSteps } from "./useSteps";

function NameField({ defaultValue }: { defaultValue?: string }) {
  return (
    <RequiredField
      label={t("account.passkeyName")}
      description={t("account.passkeyNameHint")}
      name="name"
      defaultValue={defaultValue}
      maxLength={64}
      autoComplete="off"
      autoFocus
    />
  );
}

export function PasskeysCard({ account }: { account: Schemas["OwnAccount"] }) {
  const steps = useSteps();
  const canAdd = account.passkeys_available && supportsPasskeys;

  const add = () =>
    steps.withPassword(async (body) => {
      const { token, options } = await unwrap(api.POST("/v1/me/passkeys/options", { body }));
      steps.show({
        title: t("account.addPasskey"),
        content: <NameField />,
        submitLabel: t("account.createPasskey"),
        messages: { passkey_rejected: "account.passkeyRejected" },
        async onSubmit(field) {
          const credential = await createPasskey(options);
          await unwrap(api.POST("/v1/me/passkeys", { body: { token, name: field("name"), credential } }));
          steps.finish(t("account.passkeyAdded"));
        },
      });
    });

  const rename = (passkey: string, current: string) =>
    steps.show({
      title: t("settings.rename.title", { name: current }),
      content: <NameField defaultValue={current} />,
      submitLabel: t("settings.rename"),
      async onSubmit(field) {
        const request = { params: { path: { passkey } }, body: { name: field("name") } };
        const { name } = await unwrap(api.PATCH("/v1/me/passkeys/{passkey}", request));
        steps.finish(t("settings.renamed", { name }));
      },
    });

  const remove = (passkey: string, name: string) =>
    steps.show({
      title: t("account.removePasskey"),
      description: t("account.removePasskeyHint", { name }),
      submitLabel: t("common.remove"),
      isDanger: true,
      onSubmit: () =>
        steps.withPassword(async (body) => {
          await unwrap(api.POST("/v1/me/passkeys/{passkey}/remove", { params: { path: { passkey } }, body }));
          steps.finish(t("account.passkeyRemoved"));
        }),
    });

  return (
    <Card
      title={t("account.passkeys")}
      description={t("account.passkeysHint")}
      action={
        canAdd && (
          <Button isPending={steps.isPending} onPress={() => steps.run(add)}>
            {t("account.addPasskey")}
          </Button>
        )
      }
    >
      {account.passkeys.length > 0 && (
        <ul className={styles.rows}>
          {account.passkeys.map(({ id, name, created_at_ms, last_used_at_ms }) => (
            <li key={id}>
              <KeyRound size={18} />
              <div>
                {name}
                <p className={styles.detail}>
                  {t(last_used_at_ms ? "account.lastUsed" : "account.added", {
                    time: formatDateTime(last_used_at_ms ?? created_at_ms),
                  })}
                </p>
              </div>
              <IconButton
                size="sm"
                icon={Pencil}
                label={t("account.renamePasskey", { name })}
                onPress={() => rename(id, name)}
              />
              <Button size="sm" aria-label={t("ui.remove", { name })} onPress={() => remove(id, name)}>
                {t("common.remove")}
              </Button>
            </li>
          ))}
        </ul>
      )}
      {!canAdd && <Banner tone="neutral">{t("account.passkeysUnavailable")}</Banner>}
      {steps.dialog}
    </Card>
  );
}
