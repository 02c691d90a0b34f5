import { randomId } from "@kaiwa/sdk";
import { useState } from "react";
import { api, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { followLink } from "@/navigation/links";
import { Radio, RadioGroup, TextField, toast } from "@/ui";
import { excerptOf } from "../transcript/chat/model";
import type { Row } from "../transcript/types";
import styles from "./Dialogs.module.css";
import { FormDialog } from "./FormDialog";

/** Moves a customer's message to a new conversation. */
export function SplitDialog({ row, onClose }: { row: Row; onClose: () => void }) {
  const [subject, setSubject] = useState("");
  const [owner, setOwner] = useState("me");
  // A second attempt finishes copying the files, instead of starting another conversation.
  const [instance] = useState(randomId);

  async function split() {
    const { conversation, seq } = row.entry;
    const route = owner === "route";
    const { number } = await unwrap(
      api.POST("/v1/conversations/{conversation}/entries/{seq}/split", {
        params: { path: { conversation, seq } },
        body: { subject: subject.trim() || undefined, route },
        headers: { "Idempotency-Key": `${instance}-1` },
      }),
    );
    refreshLists();
    toast.success(t("conversation.split.done", { number }));
    if (!route) followLink(`/conversations/${number}`);
  }

  return (
    <FormDialog
      size="md"
      title={t("conversation.split.title")}
      description={t("conversation.split.hint")}
      submitLabel={t("conversation.split.submit")}
      onSubmit={split}
      onClose={onClose}
    >
      <p className={styles.preview} dir="auto">
        {excerptOf(row)}
      </p>
      <TextField
        autoFocus
        label={t("conversation.split.subject")}
        maxLength={250}
        value={subject}
        onChange={setSubject}
      />
      <RadioGroup label={t("conversation.assignTo")} value={owner} onChange={setOwner}>
        <Radio value="me">{t("conversation.split.me")}</Radio>
        <Radio value="route">{t("conversation.split.route")}</Radio>
      </RadioGroup>
    </FormDialog>
  );
}
