import { useQuery } from "@tanstack/react-query";
import { SendHorizontal } from "lucide-react";
import { emailOf } from "@/contacts/display";
import type { Contact } from "@/contacts/queries";
import { getDrafts, hasContent, updateDraft, useDrafts } from "@/conversation/drafts/drafts";
import { ApiError } from "@/data";
import { t } from "@/i18n";
import { Button, ErrorState, Tooltip } from "@/ui";
import styles from "./Email.module.css";
import { EmailEditor } from "./EmailEditor";
import { submitEmail } from "./message";
import { sendersQuery } from "./queries";

interface NewEmailProps {
  /** The ID of the draft. */
  id: string;
  /** The name of the sending channel account. */
  account: string;
  /** The default recipient. */
  contact?: Contact;
  onSent: () => void;
}

/** Edits and sends the first email of a conversation. */
export function NewEmail({ id, account, contact, onSent }: NewEmailProps) {
  const draft = useDrafts(id).reply;
  const { data, error, refetch } = useQuery(sendersQuery);
  const sender = data?.senders.find((one) => one.account === account);
  const known = contact && emailOf(contact)?.address;
  const defaults = sender && { ...sender, to: known ? [{ name: contact.name, address: known }] : [] };

  function send() {
    if (!defaults) return;
    if (contact) {
      const owner = { customer: contact.customer, address: known ?? getDrafts(id).reply?.email?.to?.[0]?.address };
      updateDraft(id, "reply", (current) => ({ ...current, email: { ...current.email, contact: owner } }));
    }
    const isSent = submitEmail(id, "reply", defaults, (email) => {
      const address = email.to[0]?.address;
      // The contact can read the conversation, so it is theirs only if the email still goes to them.
      const customer = email.contact?.address === address ? email.contact?.customer : undefined;
      const name = customer ? undefined : email.to[0]?.name;
      const attributes = { subject: email.subject.trim(), ...(name ? { name } : undefined) };
      return { start: { channel: defaults.channel, customer, to: { account, address }, attributes } };
    });
    if (isSent) onSent();
  }

  if (!sender && (data || error))
    return <ErrorState compact error={error ?? new ApiError({ code: "channel_paused" })} onRetry={refetch} />;
  return (
    <div className={styles.standalone}>
      <EmailEditor key={id} id={id} mode="reply" defaults={defaults} onSend={send}>
        <Tooltip content={t("composer.send.reply")} shortcut="mod+enter">
          <Button variant="primary" icon={SendHorizontal} isDisabled={!sender || !hasContent(draft)} onPress={send}>
            {t("composer.send.reply")}
          </Button>
        </Tooltip>
      </EmailEditor>
    </div>
  );
}
