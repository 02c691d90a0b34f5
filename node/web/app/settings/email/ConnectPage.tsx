import type { Schemas } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";
import { isAddress, isSameAddress } from "@/composer/email/recipients";
import { attempt } from "@/conversation/operations";
import { useChannelAccounts } from "@/conversation/queries";
import { useDirectory } from "@/data";
import { SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, ErrorState, Form, Radio, RadioGroup, SkeletonRows, TextField } from "@/ui";
import { ConnectionForm } from "./ConnectionForm";
import styles from "./Mailboxes.module.css";
import { ensureQueue, LIST_PATH, pathOf, type Settings, signIn, useMailboxes, usePresets } from "./queries";
import { Steps } from "./Steps";

const PROVIDERS = ["google", "microsoft", "imap", "lmtp"] as const;
type Provider = (typeof PROVIDERS)[number];

interface Sender {
  address: string;
  name: string;
}

/** Returns a name for the channel account that no other account has. */
function accountName(address: string, taken: { name: string }[]): string {
  const base = /^[a-z\d][a-z\d-]{0,23}/.exec(address.toLowerCase())?.[0] ?? "mailbox";
  for (let count = 1; ; count++) {
    const name = count === 1 ? base : `${base}-${count}`;
    if (!taken.some((account) => account.name === name)) return name;
  }
}

function presetFor(provider: Provider, { presets, suggested }: Schemas["MailboxPresets"]) {
  const wanted = presets.find(({ id, oauth }) => (provider === "imap" ? id === suggested && !oauth : id === provider));
  return wanted ?? presets.at(-1);
}

function AddressStep({ initial, onNext }: { initial?: Sender; onNext: (sender: Sender) => void }) {
  const workspace = useDirectory().data?.workspace ?? "";
  const mailboxes = useMailboxes().data;
  const [address, setAddress] = useState(initial?.address ?? "");
  const [name = workspace, setName] = useState(initial?.name);
  function validate(value: string) {
    if (!isAddress(value.trim())) return t("mailboxes.address.invalid");
    return mailboxes?.some(({ settings }) => isSameAddress(settings.address, value.trim()))
      ? t("mailboxes.address.taken")
      : null;
  }
  return (
    <>
      <Steps current="address" />
      <Card title={t("mailboxes.address.title")} description={t("mailboxes.address.description")}>
        <Form onSubmit={() => onNext({ address: address.trim(), name: name.trim() })}>
          <TextField
            autoFocus
            inputMode="email"
            autoComplete="off"
            label={t("mailboxes.address")}
            placeholder="support@example.com"
            value={address}
            onChange={setAddress}
            validate={validate}
          />
          <TextField
            maxLength={64}
            label={t("mailboxes.sender.name")}
            description={t("mailboxes.sender.nameHint")}
            value={name}
            onChange={setName}
          />
          <div className={styles.buttons}>
            <Button type="submit" variant="primary">
              {t("common.next")}
            </Button>
          </div>
        </Form>
      </Card>
    </>
  );
}

function ProviderSteps({ sender, onBack }: { sender: Sender; onBack: () => void }) {
  const navigate = useNavigate();
  const { data: presets, error, refetch } = usePresets(sender.address);
  const accounts = [...(useChannelAccounts().data ?? []), ...(useMailboxes().data ?? [])];
  const [choice, setChoice] = useState<string>();
  /** Fixed when the provider is confirmed. */
  const [name, setName] = useState<string>();
  const provider = PROVIDERS.find((one) => one === (choice ?? presets?.suggested)) ?? "imap";
  const preset = presets && presetFor(provider, presets);
  const back = <Button onPress={name ? () => setName(undefined) : onBack}>{t("common.back")}</Button>;

  if (!preset)
    return error ? (
      <>
        <ErrorState error={error} onRetry={refetch} />
        <div className={styles.buttons}>{back}</div>
      </>
    ) : (
      <SkeletonRows count={4} />
    );
  if (name) {
    const initial: Settings = {
      ...sender,
      smtp: preset.smtp,
      imap: provider === "lmtp" ? undefined : preset.imap,
      oauth: preset.oauth && { provider: preset.oauth, client_id: "" },
    };
    const onSaved = async ({ oauth }: Settings) => {
      await attempt(ensureQueue);
      await navigate({ href: `${pathOf(name)}?setup=test`, replace: true });
      if (oauth) await attempt(() => signIn(name, "?setup=test"));
    };
    return (
      <>
        <Steps current="connection" />
        <Card title={t("mailboxes.connection.title", { address: sender.address })}>
          <ConnectionForm name={name} initial={initial} onSaved={onSaved}>
            {back}
          </ConnectionForm>
        </Card>
      </>
    );
  }
  return (
    <>
      <Steps current="provider" />
      <Card title={t("mailboxes.provider.title", { address: sender.address })}>
        <Form onSubmit={() => setName(accountName(sender.address, accounts))}>
          <RadioGroup aria-label={t("mailboxes.step.provider")} value={provider} onChange={setChoice}>
            {PROVIDERS.map((one) => (
              <Radio
                key={one}
                value={one}
                autoFocus={one === provider}
                className={styles.provider}
                description={t(`mailboxes.provider.${one}.hint`)}
              >
                {t(`mailboxes.provider.${one}`)}
              </Radio>
            ))}
          </RadioGroup>
          <div className={styles.buttons}>
            {back}
            <Button type="submit" variant="primary">
              {t("common.next")}
            </Button>
          </div>
        </Form>
      </Card>
    </>
  );
}

/** The setup of a mailbox until it is saved. The remaining steps are on `MailboxPage`, so they survive a sign-in. */
export function ConnectPage(): ReactElement {
  const [{ sender, isConfirmed }, setState] = useState<{ sender?: Sender; isConfirmed?: boolean }>({});
  return (
    <SettingsPage title={t("mailboxes.connect")} back={LIST_PATH}>
      {sender && isConfirmed ? (
        <ProviderSteps sender={sender} onBack={() => setState({ sender })} />
      ) : (
        <AddressStep initial={sender} onNext={(next) => setState({ sender: next, isConfirmed: true })} />
      )}
    </SettingsPage>
  );
}
