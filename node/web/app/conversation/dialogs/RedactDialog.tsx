import type { TranscriptEntry } from "@kaiwa/sdk";
import { useState } from "react";
import { api, refresh, unwrap } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import { messageOf } from "../transcript/chat/model";
import styles from "./Dialogs.module.css";
import { FormDialog } from "./FormDialog";

/** Permanently removes a file, a message or parts of a message. */
export function RedactDialog({
  entry: { conversation, seq, content },
  onClose,
}: {
  entry: TranscriptEntry;
  onClose: () => void;
}) {
  const [input, setInput] = useState("");
  const text =
    "body" in content
      ? parseBody(content.body).text
      : content.kind === "channel_event"
        ? (messageOf(content)?.text ?? "")
        : "";
  const substrings = input
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
  async function redact() {
    await unwrap(
      api.POST("/v1/conversations/{conversation}/entries/{seq}/redact", {
        params: { path: { conversation, seq } },
        body: substrings.length ? { substrings } : {},
      }),
    );
    refresh({ queryKey: ["entries", conversation] });
  }
  const label = t("conversation.redact.title");
  return (
    <FormDialog
      isDanger
      size="md"
      title={label}
      submitLabel={label}
      description={t("conversation.redact.description")}
      onSubmit={redact}
      onClose={onClose}
    >
      <p className={styles.excerpt}>{content.kind === "file" ? content.name : text}</p>
      {text && (
        <TextField
          multiline
          rows={2}
          label={t("conversation.redact.label")}
          description={t("conversation.redact.hint")}
          value={input}
          onChange={setInput}
          validate={() => (substrings.every((part) => text.includes(part)) ? null : t("conversation.redact.notFound"))}
        />
      )}
    </FormDialog>
  );
}
