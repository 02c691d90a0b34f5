import { ApiError, randomId, readStored, type Schemas, writeStored } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { SmsCount } from "@/composer/SmsCount";
import { ContactPicker } from "@/contacts/ContactPicker";
import { allAddresses, emailOf, PHONE_CHANNELS, phoneOf } from "@/contacts/display";
import { type Contact, useContact } from "@/contacts/queries";
import { api, refreshLists, storageKey, unwrap, useCan } from "@/data";
import { t } from "@/i18n";
import { Banner, ErrorState, TextField } from "@/ui";
import { AccountSelect, AddressField } from "./dialogs/channels";
import { FormDialog } from "./dialogs/FormDialog";
import { useChannelAccounts } from "./queries";

interface Fields {
  customer?: string;
  account?: string;
  /** Overrides the contact's address. */
  address?: string;
  subject: string;
  text: string;
  /** Set by the first attempt and kept through edits and reloads, so that the draft is sent at most once. */
  idempotencyKey?: string;
}

function addressOn({ channel, email, sms }: Schemas["ChannelAccountSummary"], contact?: Contact): string | undefined {
  if (!contact) return undefined;
  const similar = email ? emailOf(contact) : sms || PHONE_CHANNELS.includes(channel) ? phoneOf(contact) : undefined;
  return (allAddresses(contact).find((address) => address.channel === channel) ?? similar)?.address;
}

/** Starts an outbound conversation, optionally with a given `customer` ID. Unsent input is kept for the tab. */
export function NewConversationDialog({
  isOpen,
  onOpenChange,
  customer,
}: {
  isOpen: boolean;
  onOpenChange: (isOpen: boolean) => void;
  customer?: string;
}) {
  const navigate = useNavigate();
  const key = storageKey(`draft:new:${customer ?? ""}`);
  const [fields, setFields] = useState(() => readStored<Fields>(key) ?? { customer, subject: "", text: "" });
  const canReadContacts = useCan("contacts:read");
  const contact = useContact(fields.customer).data;
  const { data: accounts, error, refetch } = useChannelAccounts();
  const preferred = accounts?.toSorted((a, b) => Number(b.email) - Number(a.email)) ?? [];
  const account =
    preferred.find(({ name }) => name === fields.account) ??
    preferred.find((one) => addressOn(one, contact)) ??
    preferred[0];
  const address = fields.address ?? (account && addressOn(account, contact)) ?? "";

  function change(changed: Partial<Fields>) {
    const next = { ...fields, ...changed };
    setFields(next);
    writeStored(key, next.text ? next : null);
  }
  async function send() {
    if (!account) return;
    const body = {
      channel: account.channel,
      customer: fields.customer,
      to: { account: account.name, address: address.trim() },
      attributes: account.email ? { subject: fields.subject.trim() } : undefined,
      message: { text: fields.text.trim() },
    };
    const { idempotencyKey = `${randomId()}-1` } = fields;
    change({ idempotencyKey });
    const result = await api.POST("/v1/conversations", { body, headers: { "Idempotency-Key": idempotencyKey } });
    const { conversation, receipt } = await unwrap(result).catch((error: unknown) => {
      if (!(error instanceof ApiError && error.code === "key_reused")) throw error;
      change({ idempotencyKey: undefined });
      throw new ApiError({ code: "already_sent" });
    });
    writeStored(key, null);
    refreshLists();
    void navigate({ href: `/conversations/${conversation?.number ?? receipt.conversation}` });
  }

  if (!isOpen) return null;
  return (
    <FormDialog
      size="md"
      title={t("conversation.new.title")}
      submitLabel={t("composer.send.reply")}
      isDisabled={!account || !fields.text.trim()}
      onSubmit={send}
      onClose={() => onOpenChange(false)}
    >
      {error && <ErrorState compact error={error} onRetry={refetch} />}
      {accounts?.length === 0 && <Banner>{t("conversation.new.noChannels")}</Banner>}
      {account && (
        <>
          {canReadContacts && (
            <ContactPicker
              label={t("conversation.new.contact")}
              autoFocus={!customer}
              value={contact}
              onChange={(next) => change({ customer: next.customer, address: undefined })}
            />
          )}
          <AccountSelect value={account} onChange={(name) => change({ account: name, address: undefined })} />
          <AddressField account={account} value={address} onChange={(value) => change({ address: value })} />
          {account.email && (
            <TextField
              isRequired
              label={t("conversation.subject.label")}
              value={fields.subject}
              onChange={(subject) => change({ subject })}
            />
          )}
          <TextField
            isRequired
            multiline
            rows={6}
            label={t("conversation.new.message")}
            description={account.sms && <SmsCount text={fields.text} />}
            value={fields.text}
            onChange={(text) => change({ text })}
          />
        </>
      )}
    </FormDialog>
  );
}
