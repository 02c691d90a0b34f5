import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { allAddresses, emailOf } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { VerificationMark } from "@/contacts/VerificationMark";
import { api, displayName, unwrap } from "@/data";
import { t } from "@/i18n";
import {
  Banner,
  ChannelIcon,
  channelLabel,
  Dialog,
  ErrorState,
  Identifier,
  LinkButton,
  Radio,
  RadioGroup,
  Select,
  SkeletonRows,
  TextField,
  toast,
} from "@/ui";
import { claim } from "../claim";
import { waitForSends } from "../drafts/pending";
import { attributeOf, pathOf, useChannelAccounts } from "../queries";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

type Account = Schemas["ChannelAccountSummary"];

function accountLabel({ name, channel }: Account): string {
  const [label, type] = [displayName("channel", name), channelLabel(channel)];
  return label === type ? type : `${type} (${label})`;
}

/** Chooses the channel account to send from, by name. */
export function AccountSelect({ value, onChange }: { value?: Account; onChange: (name: string) => void }) {
  const items = (useChannelAccounts().data ?? []).map((account) => ({
    id: account.name,
    label: accountLabel(account),
    leading: <ChannelIcon channel={account.channel} />,
  }));
  return (
    <Select label={t("conversation.channel.label")} items={items} value={value?.name ?? null} onChange={onChange} />
  );
}

/** The recipient's address, labeled for the account's channel. */
export function AddressField({
  account,
  ...props
}: {
  account?: Account;
  value: string;
  onChange: (value: string) => void;
}) {
  const label = account?.email ? t("conversation.address.email") : t("conversation.address.other");
  return (
    <TextField
      {...props}
      isRequired
      autoComplete="off"
      maxLength={254}
      type={account?.email ? "email" : "text"}
      label={label}
    />
  );
}

/** Continues the conversation at another of the contact's addresses. */
export function ChannelDialog({ conversation, onClose }: ConversationDialogProps) {
  const params = pathOf(conversation);
  const { data, error, isPending, refetch } = useQuery({
    queryKey: ["reachable-channels", conversation.conversation],
    queryFn: () => unwrap(api.GET("/v1/conversations/{conversation}/channels", { params })),
    gcTime: 0,
  });
  const options =
    data?.channels
      .filter(({ current }) => !current)
      .map((option) => ({ ...option, id: `${option.account} ${option.address}` })) ?? [];
  const contact = useContact(conversation.customer).data;
  const verificationOf = (address: string) =>
    contact && allAddresses(contact).find((one) => one.address === address)?.verification;
  const [choice, setChoice] = useState<string>();
  const selected = options.find(({ id }) => id === choice) ?? options[0];
  async function submit() {
    if (!selected) return;
    await waitForSends(conversation);
    if (!conversation.assignee) await claim(conversation);
    await unwrap(
      api.POST("/v1/conversations/{conversation}/channel", {
        params,
        body: { account: selected.account, address: selected.address },
      }),
    );
  }
  return (
    <FormDialog
      title={t("conversation.action.channel")}
      description={t("conversation.channel.description")}
      submitLabel={t("conversation.channel.submit")}
      isDisabled={!selected}
      onSubmit={submit}
      onClose={onClose}
    >
      {isPending && <SkeletonRows count={2} />}
      {error && <ErrorState compact error={error} onRetry={refetch} />}
      {data && !selected && (
        <Banner
          action={
            contact && (
              <LinkButton size="sm" href={`/contacts/${encodeURIComponent(contact.customer)}`}>
                {t("conversation.channel.openContact")}
              </LinkButton>
            )
          }
        >
          {t("conversation.channel.none")}
        </Banner>
      )}
      {selected && (
        <RadioGroup aria-label={t("conversation.channel.label")} value={selected.id} onChange={setChoice}>
          {options.map(({ id, account, channel, address }) => (
            <Radio key={id} value={id} description={t("conversation.channel.via", { account })}>
              {channelLabel(channel)} · <Identifier>{address}</Identifier>{" "}
              <VerificationMark verification={verificationOf(address)} warningOnly />
            </Radio>
          ))}
        </RadioGroup>
      )}
    </FormDialog>
  );
}

/** Adds an external participant, such as a courier. */
export function ExternalDialog({ conversation, onClose }: ConversationDialogProps) {
  const accounts = useChannelAccounts().data ?? [];
  const [accountName, setAccountName] = useState<string>();
  const [name, setName] = useState("");
  const [address, setAddress] = useState("");
  const account = accounts.find((one) => one.name === accountName) ?? accounts[0];
  const submit = () =>
    account &&
    unwrap(
      api.POST("/v1/conversations/{conversation}/external-participants", {
        params: pathOf(conversation),
        body: { name: name.trim(), at: { account: account.name, address: address.trim() } },
      }),
    );
  return (
    <FormDialog
      title={t("conversation.action.external")}
      description={t("conversation.external.description")}
      submitLabel={t("common.add")}
      onSubmit={submit}
      onClose={onClose}
    >
      <TextField autoFocus isRequired maxLength={32} label={t("common.name")} value={name} onChange={setName} />
      <AccountSelect value={account} onChange={setAccountName} />
      <AddressField account={account} value={address} onChange={setAddress} />
    </FormDialog>
  );
}

export function EmailTranscriptDialog({ conversation, onClose }: ConversationDialogProps) {
  const contact = useContact(conversation.customer).data;
  const [typed, setTyped] = useState<string>();
  const address = typed ?? (contact && emailOf(contact)?.address) ?? attributeOf(conversation, "email") ?? "";
  async function submit() {
    await unwrap(
      api.POST("/v1/conversations/{conversation}/transcript", { params: pathOf(conversation), body: { address } }),
    );
    toast.success(t("conversation.done.emailed", { address }));
  }
  return (
    <FormDialog
      title={t("conversation.action.emailTranscript")}
      description={t("conversation.emailTranscript.description")}
      submitLabel={t("composer.send.reply")}
      onSubmit={submit}
      onClose={onClose}
    >
      <TextField
        autoFocus
        isRequired
        type="email"
        label={t("conversation.address.email")}
        value={address}
        onChange={setTyped}
      />
    </FormDialog>
  );
}

/** Shows whether each channel account is delivering messages. */
export function HealthDialog({ onClose }: ConversationDialogProps) {
  const { data } = useChannelAccounts(0);
  return (
    <Dialog isOpen title={t("conversation.action.health")} onOpenChange={onClose}>
      {data?.map((account) => (
        <Banner
          key={account.name}
          title={accountLabel(account)}
          tone={account.state === "running" ? "success" : "warning"}
        >
          {t(`conversation.health.${account.state}`)} {account.answer}
        </Banner>
      ))}
    </Dialog>
  );
}
