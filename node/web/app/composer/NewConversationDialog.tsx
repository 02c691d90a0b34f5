import { ApiError, randomId, readStored, writeStored } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ContactPicker } from "@/contacts/ContactPicker";
import { addressOn } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { AccountSelect, AddressField } from "@/conversation/dialogs/channels";
import { useSubmission } from "@/conversation/dialogs/useSubmission";
import { NEW_EMAIL } from "@/conversation/drafts/compose";
import { getDrafts, updateDraft } from "@/conversation/drafts/drafts";
import { useChannelAccounts } from "@/conversation/queries";
import { api, errorMessage, refreshLists, storageKey, unwrap, useAdministrators, useCan } from "@/data";
import { t } from "@/i18n";
import {
  Banner,
  Button,
  channelLabel,
  Dialog,
  ErrorState,
  LinkButton,
  SkeletonRows,
  Tab,
  TabList,
  TabPanel,
  Tabs,
  TextField,
} from "@/ui";
import styles from "./Composer.module.css";
import { NewEmail } from "./email/NewEmail";
import { SmsCount } from "./SmsCount";
import { bodyOf, type FilledTemplate, findTemplate } from "./templates/model";
import { useTemplates } from "./templates/queries";
import { TemplateEditor } from "./templates/TemplateEditor";
import { useNewTicket } from "./useNewTicket";

interface Fields {
  customer?: string;
  account?: string;
  /** Overrides the contact's address. */
  address?: string;
  text: string;
  /** Replaces `text` on a service with templates, where only a template can start a conversation. */
  template?: FilledTemplate;
  /** Set by the first attempt and kept through edits and reloads, so that the draft is sent at most once. */
  idempotencyKey?: string;
}

/** Starts an outbound conversation or an internal ticket, optionally with a given `customer` ID. Unsent input is kept. */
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
  const emailId = customer ? `${NEW_EMAIL}:${customer}` : NEW_EMAIL;
  const [fields, setFields] = useState<Fields>(
    () => readStored<Fields>(key) ?? { customer, text: "", account: getDrafts(emailId).reply?.email?.account },
  );
  const canReadContacts = useCan("contacts:read");
  const { data: contact, isLoading } = useContact(fields.customer);
  const { data: accounts, error, refetch } = useChannelAccounts();
  const preferred = accounts?.toSorted((a, b) => Number(b.email) - Number(a.email)) ?? [];
  const account =
    preferred.find(({ name }) => name === fields.account) ??
    preferred.find((one) => addressOn(one, contact)) ??
    preferred[0];
  const address = fields.address ?? (account && addressOn(account, contact)) ?? "";
  const templates = useTemplates(isOpen && account && !account.email && !account.sms && account.name);
  const template = findTemplate(templates.list, fields.template);
  const message = templates.isSupported
    ? template && fields.template && bodyOf(template, fields.template)
    : fields.text.trim() && { text: fields.text.trim() };

  function change(changed: Partial<Fields>) {
    const next = { ...fields, ...changed };
    setFields(next);
    writeStored(key, next.text || next.template ? next : null);
  }
  function selectAccount(name: string) {
    change({ account: name, address: undefined, template: undefined });
    if (accounts?.some((one) => one.name === name && one.email))
      updateDraft(emailId, "reply", (draft) => ({ ...draft, email: { ...draft.email, account: name } }));
  }
  async function send() {
    if (!account || !message) return;
    const body = {
      channel: account.channel,
      customer: fields.customer,
      to: { account: account.name, address: address.trim() },
      message,
    };
    const { idempotencyKey = `${randomId()}-1` } = fields;
    change({ idempotencyKey });
    const result = await api.POST("/v1/conversations", { body, headers: { "Idempotency-Key": idempotencyKey } });
    const { conversation, receipt } = await unwrap(result).catch((error: unknown) => {
      if (!(error instanceof ApiError && error.code === "idempotency_key_reused")) throw error;
      change({ idempotencyKey: undefined });
      throw new ApiError({ code: "already_sent" });
    });
    writeStored(key, null);
    refreshLists();
    void navigate({ href: `/conversations/${conversation?.number ?? receipt.conversation}` });
  }

  const close = () => onOpenChange(false);
  const sending = useSubmission(send, close);
  const ticket = useNewTicket(customer, close);
  const canConnect = useCan("settings:write");
  const names = useAdministrators();
  const [chosenKind, setKind] = useState(ticket.hasDraft ? "ticket" : undefined);
  const kind = chosenKind ?? (accounts?.length === 0 ? "ticket" : "message");
  const isTicket = kind === "ticket";
  const submission = isTicket ? ticket.submission : sending;

  if (!isOpen) return null;
  const isReady = accounts && !(isLoading && !fields.account);
  const isMessage = isReady && account && !account.email;
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button
        type="submit"
        variant="primary"
        isPending={submission.isPending}
        isDisabled={isTicket ? !ticket.isComplete : !message || templates.isLoading}
      >
        {t(isTicket ? "conversation.ticket.submit" : "composer.send.reply")}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      size="lg"
      title={t("conversation.new.title")}
      footer={(isTicket || isMessage) && footer}
      onSubmit={() => (isTicket ? ticket.isComplete : isMessage) && !submission.isPending && submission.mutate()}
      onOpenChange={close}
    >
      <Tabs className={styles.kinds} selectedKey={kind} onSelectionChange={(next) => setKind(String(next))}>
        <TabList aria-label={t("conversation.new.title")}>
          <Tab id="message">{t("conversation.new.kind.message")}</Tab>
          <Tab id="ticket">{t("conversation.new.kind.ticket")}</Tab>
        </TabList>
        <TabPanel id="ticket" className={styles.kinds}>
          <Banner tone="note">{t("conversation.ticket.hint")}</Banner>
          {ticket.form}
        </TabPanel>
        <TabPanel id="message" className={styles.kinds}>
          {!isReady && !error && <SkeletonRows count={3} />}
          {error && <ErrorState compact error={error} onRetry={refetch} />}
          {accounts?.length === 0 && (
            <Banner
              action={
                canConnect && (
                  <LinkButton size="sm" href="/settings/channels" onPress={close}>
                    {t("conversation.new.connect")}
                  </LinkButton>
                )
              }
            >
              {canConnect ? t("conversation.new.noChannelsYet") : t("conversation.new.noChannels", { names })}
            </Banner>
          )}
          {isReady && account && <AccountSelect value={account} onChange={selectAccount} />}
          {isReady && account?.email && (
            <NewEmail
              id={emailId}
              account={account.name}
              contact={customer && customer === fields.customer ? contact : undefined}
              onSent={close}
            />
          )}
          {isMessage && (
            <>
              {canReadContacts && (
                <ContactPicker
                  label={t("conversation.new.contact")}
                  autoFocus={!customer}
                  value={contact}
                  onChange={(next) => change({ account: account.name, customer: next.customer, address: undefined })}
                />
              )}
              <AddressField account={account} value={address} onChange={(value) => change({ address: value })} />
              {templates.isSupported ? (
                <TemplateEditor
                  templates={templates}
                  description={t("composer.template.required", { channel: channelLabel(account.channel) })}
                  value={fields.template}
                  onChange={(next) => change({ account: account.name, template: next })}
                />
              ) : (
                <TextField
                  isRequired
                  multiline
                  rows={6}
                  label={t("conversation.new.message")}
                  description={account.sms && <SmsCount text={fields.text} />}
                  value={fields.text}
                  onChange={(text) => change({ text })}
                />
              )}
              {submission.error && <Banner tone="danger">{errorMessage(submission.error)}</Banner>}
            </>
          )}
        </TabPanel>
      </Tabs>
    </Dialog>
  );
}
