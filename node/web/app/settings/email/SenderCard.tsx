import { Markdown } from "@/conversation/transcript/Markdown";
import { useSession } from "@/data";
import { SettingsForm, useForm } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, TextField } from "@/ui";
import styles from "./Mailboxes.module.css";
import { type Mailbox, saveMailbox, useCanEdit } from "./queries";

/** The sender name, the signature and whether the mailbox follows up on chats. */
export function SenderCard({ mailbox }: { mailbox: Mailbox }) {
  const canEdit = useCanEdit();
  const agent = useSession().name;
  const followsUp = mailbox.email_continuity;
  const form = useForm({
    saved: { name: mailbox.settings.name ?? "", signature: mailbox.settings.signature ?? "", followsUp },
    // Setting it explicitly makes this mailbox the preferred one, so it is sent only if it was changed.
    save: ({ followsUp: next, ...sender }) =>
      saveMailbox(mailbox.name, {
        ...mailbox.settings,
        ...sender,
        ...(next !== followsUp && { email_continuity: next }),
      }),
    canEdit,
  });
  const settings = form.value;
  const values = new Map(Object.entries({ agent, agent_first_name: agent.split(/\s/)[0], mailbox: settings.name }));
  const placeholders = [...values.keys()].map((name) => `{{ ${name} }}`).join(", ");
  const preview = settings.signature.replace(/\{\{ *(\w+) *\}\}/g, (all, name: string) => values.get(name) ?? all);
  return (
    <SettingsForm form={form}>
      <Card title={t("mailboxes.sender.title")}>
        <TextField
          maxLength={64}
          label={t("mailboxes.sender.name")}
          description={t("mailboxes.sender.nameHint")}
          {...form.field("name")}
        />
        <TextField
          multiline
          rows={4}
          maxLength={2000}
          label={t("mailboxes.sender.signature")}
          description={t("mailboxes.sender.signatureHint", { placeholders })}
          {...form.field("signature")}
        />
        {preview && (
          <figure className={styles.preview}>
            <figcaption className={styles.muted}>{t("mailboxes.sender.preview")}</figcaption>
            <Markdown text={preview} />
          </figure>
        )}
        <Checkbox description={t("mailboxes.sender.followUpHint")} {...form.flag("followsUp")}>
          {t("mailboxes.sender.followUp")}
        </Checkbox>
      </Card>
    </SettingsForm>
  );
}
