import { randomId } from "@kaiwa/sdk";
import { useState } from "react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Button, TextField } from "@/ui";
import { FutureTimeField, localTime } from "../pickers";
import { pathOf } from "../queries";
import { snoozePresets } from "../snoozePresets";
import styles from "./Dialogs.module.css";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

const PRESETS = ["hour", "threeHours", "tomorrow", "nextWeek"] as const;

/** A retry sends the same `key` with the same text, and so adds no second note. */
const draftOf = (text: string) => ({ text, key: String(randomId()) });

/** Sets a reminder for the user. Its text becomes a note, which the notification quotes. */
export function RemindDialog({ conversation, onClose }: ConversationDialogProps) {
  const [time, setTime] = useState(() => localTime(snoozePresets(new Date()).tomorrow));
  const [note, setNote] = useState(() => draftOf(""));
  async function submit() {
    const params = pathOf(conversation);
    const text = note.text.trim();
    const request = { params, body: { body: { text } }, headers: { "Idempotency-Key": note.key } };
    const added = text ? await unwrap(api.POST("/v1/conversations/{conversation}/notes", request)) : undefined;
    const body = { remind_at_ms: Date.parse(time), of: added?.seq ?? undefined };
    await unwrap(api.POST("/v1/conversations/{conversation}/reminders", { params, body }));
  }
  return (
    <FormDialog
      size="md"
      title={t("conversation.action.remind")}
      description={t("conversation.remind.hint")}
      submitLabel={t("conversation.remind.submit")}
      onSubmit={submit}
      onClose={onClose}
    >
      <FutureTimeField autoFocus value={time} onChange={setTime} />
      <div className={styles.presets}>
        {PRESETS.map((preset) => (
          <Button key={preset} size="sm" onPress={() => setTime(localTime(snoozePresets(new Date())[preset]))}>
            {t(`conversation.snooze.${preset}`)}
          </Button>
        ))}
      </div>
      <TextField
        multiline
        rows={2}
        label={t("conversation.remind.text")}
        description={t("conversation.remind.textHint")}
        value={note.text}
        onChange={(text) => setNote(draftOf(text))}
      />
    </FormDialog>
  );
}
