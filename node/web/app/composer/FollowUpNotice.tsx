import type { Conversation } from "@kaiwa/sdk";
import { BellRing, Mail, TriangleAlert } from "lucide-react";
import { useState } from "react";
import { allAddresses } from "@/contacts/display";
import { useContactOf } from "@/contacts/queries";
import { isInternal, isLogged } from "@/conversation/access";
import { useSubmission } from "@/conversation/dialogs/useSubmission";
import { pathOf, useChannelAccounts, useFollowUp } from "@/conversation/queries";
import { api, customerName, errorMessage, nextStep, unwrap } from "@/data";
import { useCanWrite } from "@/forms/permissions";
import { t } from "@/i18n";
import { Button, Form, LinkButton, TextField } from "@/ui";
import styles from "./FollowUpNotice.module.css";

function AddressForm({
  conversation,
  initial,
  onClose,
}: {
  conversation: Conversation;
  initial: string;
  onClose(): void;
}) {
  const [address, setAddress] = useState(initial);
  const save = useSubmission(
    () =>
      unwrap(
        api.PUT("/v1/conversations/{conversation}/follow-up", { params: pathOf(conversation), body: { address } }),
      ),
    onClose,
  );
  return (
    <Form className={styles.form} onSubmit={() => save.mutate()}>
      <TextField
        autoFocus
        isRequired
        type="email"
        size="sm"
        maxLength={254}
        aria-label={t("followUp.address")}
        placeholder={t("followUp.address")}
        value={address}
        onChange={(next) => {
          setAddress(next);
          save.reset();
        }}
        onKeyDown={({ key }) => key === "Escape" && onClose()}
        errorMessage={save.error ? errorMessage(save.error) : undefined}
      />
      <Button size="sm" variant="primary" type="submit" isPending={save.isPending}>
        {t("common.save")}
      </Button>
      <Button size="sm" variant="ghost" onPress={onClose}>
        {t("common.cancel")}
      </Button>
    </Form>
  );
}

/** Says how a reply reaches a customer who has left the chat, or why it cannot and what would change that. */
export function FollowUpNotice({ conversation }: { conversation: Conversation }) {
  const { data, canReach } = useFollowUp(conversation);
  const canConnect = useCanWrite("channel");
  const hasMailbox = useChannelAccounts().data?.some(({ email }) => email);
  const [isEditing, setEditing] = useState(false);
  const contact = useContactOf(conversation);
  if (!data) return null;
  const { push, account } = data;
  const address = data.address ?? "";
  const emails = Boolean(account && address);
  // The server does not email an unverified address until a person has chosen it.
  const known = contact.data && !contact.isPlaceholderData ? allAddresses(contact.data) : [];
  const suggested = (account && !address && known.find(({ channel }) => channel === "email")?.address) || "";
  const values = { name: customerName(conversation), address: address || suggested };
  const obstacle = account ? "noAddress" : hasMailbox ? "mailboxOff" : "noMailbox";
  const byEmail = values.name === address ? "emailUnnamed" : "email";
  const way = push ? (emails ? "pushAndEmail" : "push") : emails ? byEmail : obstacle;
  // The customer of an internal ticket counts as absent, even with the widget open.
  const hidden = emails ? "internalEmail" : "internal";
  const inChat = isInternal(conversation) ? hidden : isLogged(conversation) && !canReach ? "ticketInChat" : way;
  const outsideChat = emails ? "ticketEmail" : account ? "ticketNoAddress" : "ticketNoMailbox";
  const notice = suggested && !push ? "unverified" : conversation.channel === "web_chat" ? inChat : outsideChat;
  const Icon = push ? BellRing : emails ? Mail : TriangleAlert;
  // An address from a token or from staff takes precedence over the one that this form sets.
  const canEdit = account && (!address || address === conversation.attributes?.email?.toString().trim());
  return (
    <div className={styles.notice} data-tone={canReach ? undefined : "warning"}>
      <p role="status">
        <Icon size={14} />
        <span>
          {t(`followUp.${notice}`, values)} {!canReach && !account && !canConnect && nextStep()}
        </span>
      </p>
      {isEditing ? (
        <AddressForm conversation={conversation} initial={values.address} onClose={() => setEditing(false)} />
      ) : (
        canEdit && (
          <Button size="sm" variant={canReach ? "ghost" : "secondary"} onPress={() => setEditing(true)}>
            {t(address ? "followUp.changeAddress" : suggested ? "followUp.useAddress" : "followUp.addAddress")}
          </Button>
        )
      )}
      {!canReach && !account && canConnect && (
        <LinkButton size="sm" href={hasMailbox ? "/settings/email" : "/settings/email/connect"}>
          {t(hasMailbox ? "followUp.openMailboxes" : "followUp.connect")}
        </LinkButton>
      )}
    </div>
  );
}
