import { useMutation } from "@tanstack/react-query";
import { CircleCheck } from "lucide-react";
import { Actions, FieldGroup, Hint, LocalAddressNotice, useAction, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Button, Card, formatDateTime } from "@/ui";
import styles from "../email/Mailboxes.module.css";
import { fieldLabel, serviceText } from "./labels";
import { CopyValue, Instructions } from "./parts";
import { type Account, registerWebhook, type Service, updateAccount, useOutcomes } from "./queries";
import { KAKAO_REPLY, kannelService, slackManifest, TWILIO_RETRIES } from "./snippets";

interface WebhookProps {
  service: Service;
  account: Account;
  url: string;
}

/** The secrets that authenticate the service's requests. The server reveals one only when it generates it. */
function GeneratedSecrets({ service, account }: Omit<WebhookProps, "url">) {
  const generated = useOutcomes((all) => all[account.name]?.generated);
  const canEdit = useCanWrite("channel");
  const [dialog, run] = useAction();
  function replace(key: string, label: string) {
    const question = {
      title: t("messaging.generated.replace.title", { label }),
      body: t("messaging.generated.replace.body", { service: service.title }),
      confirmLabel: t("messaging.generated.replace"),
    };
    return run(() => updateAccount(account, { ...account.values, [key]: "" }), { question });
  }
  const fields = service.fields.filter(({ kind }) => kind === "generated");
  return (
    <>
      {fields.map(({ key }) => {
        const label = fieldLabel(service, key);
        const value = generated?.[key];
        return value ? (
          <CopyValue key={key} label={label} value={value} description={t("messaging.generated.once")} />
        ) : (
          <FieldGroup key={key} label={label}>
            <Actions>
              <Hint>{t("messaging.generated.hidden")}</Hint>
              {canEdit && (
                <Button size="sm" onPress={() => replace(key, label)}>
                  {t("messaging.generated.replace")}
                </Button>
              )}
            </Actions>
          </FieldGroup>
        );
      })}
      {dialog}
    </>
  );
}

function ManualSetup({ service, account, url }: WebhookProps) {
  const secret = useOutcomes((all) => all[account.name]?.generated?.webhook_secret);
  return (
    <>
      <GeneratedSecrets service={service} account={account} />
      <FieldGroup label={t("messaging.webhook.steps")}>
        <Instructions
          text={serviceText(service, "webhook") ?? t("messaging.webhook.generic", { service: service.title })}
        />
      </FieldGroup>
      {service.id === "slack" && <CopyValue label={t("messaging.slack.manifest")} value={slackManifest(url)} />}
      {service.id === "kannel" && <CopyValue label="kannel.conf" value={kannelService(url, secret)} />}
      {service.id === "kakaotalk" && <CopyValue label={t("messaging.kakaotalk.response")} value={KAKAO_REPLY} />}
    </>
  );
}

/** Where the service sends its events: registered through its API, or entered in its console. */
export function WebhookCard({ service, account, url, isSetup }: WebhookProps & { isSetup?: boolean }) {
  const { name, webhook_registered_ms: registeredAt } = account;
  const failure = useOutcomes((all) => all[name]?.registrationError);
  const hasNewSecret = useOutcomes((all) => Object.keys(all[name]?.generated ?? {}).length > 0);
  const canRegister = useCanWrite("channel") && service.capabilities.registers_webhook;
  const register = useMutation({ mutationFn: () => registerWebhook(name) });
  const after = serviceText(service, "after");
  // With Instagram Login, registering only subscribes the account.
  const needsConsole = !registeredAt || service.id === "instagram";
  const manual = <ManualSetup service={service} account={account} url={url} />;
  const registered = registeredAt && (
    <Badge tone="success" icon={CircleCheck}>
      {t("messaging.webhook.registered")}
    </Badge>
  );
  return (
    <Card
      title={t("messaging.step.webhook")}
      description={
        registeredAt
          ? t("messaging.webhook.registeredAt", { service: service.title, time: formatDateTime(registeredAt) })
          : t("messaging.webhook.hint", { service: service.title })
      }
      action={registered}
    >
      {failure && (
        <Banner tone="danger" title={t("messaging.webhook.failed", { service: service.title })}>
          <p>{failure}</p>
        </Banner>
      )}
      {!registeredAt && service.id !== "kannel" && <LocalAddressNotice url={url} />}
      <CopyValue label={t("resources.webhookUrl")} value={service.id === "twilio" ? url + TWILIO_RETRIES : url} />
      {needsConsole && (isSetup || hasNewSecret) ? (
        manual
      ) : (
        <details className={styles.advanced}>
          <summary>{t("messaging.webhook.manual")}</summary>
          <div>{manual}</div>
        </details>
      )}
      {after && (
        <FieldGroup label={t("messaging.webhook.after", { service: service.title })}>
          <Instructions text={after} />
        </FieldGroup>
      )}
      {canRegister && !(isSetup && registeredAt) && (
        <Actions>
          <Button isPending={register.isPending} onPress={() => register.mutate()}>
            {t(registeredAt ? "messaging.register.again" : "messaging.register")}
          </Button>
        </Actions>
      )}
    </Card>
  );
}
