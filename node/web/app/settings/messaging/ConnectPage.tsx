import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { attempt } from "@/conversation/operations";
import { Loaded, SettingsPage, uniqueName, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, EmptyState, LinkButton, TextField } from "@/ui";
import { ensureQueue } from "../email/queries";
import { CredentialsForm } from "./CredentialsForm";
import { serviceText } from "./labels";
import { CopyValue, Instructions, Steps } from "./parts";
import { accountPath, LIST_PATH, registerWebhook, type Service, saveAccount, useServices } from "./queries";
import { slackManifest } from "./snippets";

function Connect({ service, taken }: { service: Service; taken: string[] }) {
  const navigate = useNavigate();
  const { registers_webhook, uses_connection } = service.capabilities;
  const [name, setName] = useState(() => uniqueName(service.id, taken));
  const [registers, setRegisters] = useState(registers_webhook);
  const before = serviceText(service, "before");
  async function save(values: Record<string, string>) {
    const account = await saveAccount(name.trim(), { service: service.id, values }, { isNew: true });
    await attempt(ensureQueue);
    if (registers) await registerWebhook(account.name);
    const href = `${accountPath(account.name)}?setup=${uses_connection ? "test" : "webhook"}`;
    await navigate({ href, replace: true });
  }
  return (
    <>
      <Steps service={service} current="credentials" />
      {before && (
        <Card title={t("messaging.before")}>
          <Instructions text={before} />
          {service.id === "slack" && <CopyValue label={t("messaging.slack.manifest")} value={slackManifest()} />}
        </Card>
      )}
      <Card title={t("messaging.step.credentials")} description={t("messaging.credentials.hint")}>
        <CredentialsForm
          service={service}
          onSave={save}
          fields={
            registers_webhook && (
              <Checkbox
                description={t("messaging.register.hint", { service: service.title })}
                isSelected={registers}
                onChange={setRegisters}
              >
                {t("messaging.register.automatic")}
              </Checkbox>
            )
          }
          advancedFields={
            <TextField
              maxLength={64}
              label={t("common.name")}
              description={t("messaging.name.hint")}
              value={name}
              onChange={setName}
              validate={(value) => (value.trim() ? null : t("settings.required"))}
            />
          }
        >
          <LinkButton href={LIST_PATH}>{t("common.cancel")}</LinkButton>
        </CredentialsForm>
      </Card>
    </>
  );
}

/** The setup of an account until it is saved. The remaining steps are on `AccountPage`, so they survive a reload. */
export function ConnectPage({ id }: { id: string }) {
  const services = useServices();
  const channels = useResourceList("channel");
  const service = services.data?.find((one) => one.id === id);
  return (
    <SettingsPage
      title={service ? t("messaging.connect", { service: service.title }) : t("resources.channel.new")}
      back={LIST_PATH}
    >
      <Loaded query={services}>
        {() =>
          service ? (
            <Loaded query={channels}>
              {(all) => <Connect service={service} taken={all.map(({ name }) => name)} />}
            </Loaded>
          ) : (
            <EmptyState title={t("messaging.unknownService")} />
          )
        }
      </Loaded>
    </SettingsPage>
  );
}
