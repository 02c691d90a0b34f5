import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { Markdown } from "@/conversation/transcript/Markdown";
import { errorMessage, useSession } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card, Form, TextField, toast } from "@/ui";
import styles from "./Mailboxes.module.css";
import { type Mailbox, type Settings, saveMailbox, useCanEdit } from "./queries";

/** The sender name and the signature. */
export function SenderCard({ mailbox }: { mailbox: Mailbox }) {
  const canEdit = useCanEdit();
  const agent = useSession().name;
  const [changes, setChanges] = useState<Partial<Settings>>();
  const settings = { ...mailbox.settings, ...changes };
  const save = useMutation({
    mutationFn: () => saveMailbox(mailbox.name, settings),
    onSuccess: () => {
      setChanges(undefined);
      toast.success(t("common.saved"));
    },
  });
  const values = new Map(Object.entries({ agent, agent_first_name: agent.split(/\s/)[0], mailbox: settings.name }));
  const placeholders = [...values.keys()].map((name) => `{{ ${name} }}`).join(", ");
  const preview = settings.signature?.replace(/\{\{ *(\w+) *\}\}/g, (all, name: string) => values.get(name) ?? all);
  const isReadOnly = !canEdit || save.isPending;
  return (
    <Card title={t("mailboxes.sender.title")}>
      <Form onSubmit={() => isReadOnly || save.mutate()}>
        <TextField
          isReadOnly={isReadOnly}
          maxLength={64}
          label={t("mailboxes.sender.name")}
          description={t("mailboxes.sender.nameHint")}
          value={settings.name ?? ""}
          onChange={(name) => setChanges({ ...changes, name })}
        />
        <TextField
          isReadOnly={isReadOnly}
          multiline
          rows={4}
          maxLength={2000}
          label={t("mailboxes.sender.signature")}
          description={t("mailboxes.sender.signatureHint", { placeholders })}
          value={settings.signature ?? ""}
          onChange={(signature) => setChanges({ ...changes, signature })}
        />
        {preview && (
          <figure className={styles.preview}>
            <figcaption className={styles.muted}>{t("mailboxes.sender.preview")}</figcaption>
            <Markdown text={preview} />
          </figure>
        )}
        {save.error && <Banner tone="danger">{errorMessage(save.error)}</Banner>}
        {canEdit && (
          <div>
            <Button type="submit" variant="primary" isDisabled={!changes} isPending={save.isPending}>
              {t("common.save")}
            </Button>
          </div>
        )}
      </Form>
    </Card>
  );
}
