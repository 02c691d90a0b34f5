import { ApiError, randomId, readStored, writeStored } from "@kaiwa/sdk";
import { useState } from "react";
import { ContactPicker } from "@/contacts/ContactPicker";
import { addressOn, contactName, isExternalId } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { NewContactButton } from "@/conversation/dialogs/NewContactButton";
import { fieldValue } from "@/conversation/dialogs/required";
import { useSubmission } from "@/conversation/dialogs/useSubmission";
import { useChannelAccounts } from "@/conversation/queries";
import {
  api,
  errorMessage,
  getSession,
  refreshLists,
  storageKey,
  unwrap,
  updateConversation,
  useResources,
} from "@/data";
import { t } from "@/i18n";
import { followLink } from "@/navigation/links";
import { Banner, Checkbox, channelLabel, TextField, toast } from "@/ui";
import { type TicketChoices, TicketProperties } from "./TicketProperties";

interface Fields extends TicketChoices {
  customer?: string;
  subject: string;
  note: string;
  isCall?: boolean;
  /** Kept through edits and reloads, so that the draft becomes at most one ticket. */
  idempotencyKey: string;
}

const newKey = () => `${randomId()}-1`;

/** Gives a new ticket, which starts with its author, to `assignee`. Returns whether it changed hands. */
async function handOver(id: string, assignee: TicketChoices["assignee"]): Promise<boolean> {
  if (assignee === undefined || assignee === getSession().agent) return false;
  try {
    await updateConversation(id, { assignee });
    return true;
  } catch (error) {
    toast.error(t("conversation.ticket.notAssigned"), { description: errorMessage(error) });
    return false;
  }
}

/** Returns the form of a ticket that begins with a note, optionally for a given `customer` ID. Unsent input is kept. */
export function useNewTicket(customer: string | undefined, onCreated: () => void) {
  const key = storageKey(`draft:ticket:${customer ?? ""}`);
  const [fields, setFields] = useState<Fields>(
    () => readStored<Fields>(key) ?? { customer, subject: "", note: "", idempotencyKey: newKey() },
  );
  const contact = useContact(fields.customer).data;
  const definitions = useResources("conversation_field").data ?? [];
  // Other services accept a first message only as a template, or not at all.
  const account = useChannelAccounts()
    .data?.filter((one) => (one.email || one.sms) && addressOn(one, contact))
    .toSorted((a, b) => Number(b.email) - Number(a.email))[0];
  const address = account && addressOn(account, contact);
  const usesWidget = Boolean(contact && (isExternalId(contact.customer) || contact.customer.startsWith("visitor-")));

  function change(changed: Partial<Fields>) {
    const next = { ...fields, ...changed };
    setFields(next);
    writeStored(key, next.note || next.subject ? next : null);
  }
  /** Sets the fields of a ticket that already exists, so a failure must not look as if it did not. */
  async function fillIn(id: string) {
    const values = definitions.flatMap(({ name, resource }) => {
      const text = fields.texts?.[name]?.trim();
      return text ? [[name, fieldValue(text, resource)] as const] : [];
    });
    if (values.length === 0) return;
    await updateConversation(id, { fields: Object.fromEntries(values) }).catch((error) =>
      toast.error(t("conversation.ticket.fieldsNotSaved"), { description: errorMessage(error) }),
    );
  }
  async function create() {
    const subject = fields.subject.trim();
    const kind = fields.isCall ? "phone" : "task";
    const body = {
      customer: fields.customer,
      ...(account && { channel: account.channel, to: { account: account.name, address } }),
      // The rules and SLAs for chat must not apply to a contact who has no chat.
      ...(!account && !usesWidget && { channel: kind, to: { external: true } }),
      attributes: { logged_as: kind, ...(subject ? { subject } : {}) },
      note: { text: fields.note.trim() },
      queues: fields.queue ? [fields.queue] : undefined,
      priority: fields.priority,
      tags: fields.tags,
    };
    const headers = { "Idempotency-Key": fields.idempotencyKey };
    const { id, conversation } = await unwrap(api.POST("/v1/conversations", { body, headers })).catch((error) => {
      if (!(error instanceof ApiError && error.code === "idempotency_key_reused")) throw error;
      change({ idempotencyKey: newKey() });
      throw new ApiError({ code: "already_sent" });
    });
    writeStored(key, null);
    const number = conversation?.number ?? id;
    await fillIn(id);
    const isGivenAway = await handOver(id, fields.assignee);
    refreshLists();
    const { inbox, permissions } = getSession();
    // A restricted agent cannot open a colleague's conversation.
    if (isGivenAway && !inbox?.shared_queues && !permissions.includes("conversations:read"))
      toast(t("conversation.ticket.assigned", { number }));
    else followLink(`/conversations/${number}`);
  }
  const submission = useSubmission(create, onCreated);

  const choose = ({ customer }: { customer: string }) => change({ customer });
  const form = (
    <>
      <NewContactButton onCreated={choose}>
        <ContactPicker label={t("conversation.ticket.contact")} value={contact} onChange={choose} />
      </NewContactButton>
      <TextField
        label={t("conversation.subject.label")}
        maxLength={250}
        value={fields.subject}
        onChange={(subject) => change({ subject })}
      />
      <TextField
        isRequired
        multiline
        rows={4}
        label={t("conversation.ticket.note")}
        placeholder={t("conversation.ticket.placeholder")}
        description={
          contact &&
          (account
            ? t("conversation.ticket.repliesTo", { address, channel: channelLabel(account.channel) })
            : t(usesWidget ? "conversation.ticket.repliesInChat" : "conversation.ticket.noReplies", {
                name: contactName(contact),
              }))
        }
        value={fields.note}
        onChange={(note) => change({ note })}
      />
      <Checkbox isSelected={fields.isCall ?? false} onChange={(isCall) => change({ isCall })}>
        {t("conversation.ticket.isCall")}
      </Checkbox>
      <TicketProperties value={fields} onChange={change} />
      {submission.error && <Banner tone="danger">{errorMessage(submission.error)}</Banner>}
    </>
  );
  return { form, submission, hasDraft: Boolean(fields.note), isComplete: Boolean(contact && fields.note.trim()) };
}
