import type { TranscriptEntry } from "@kaiwa/sdk";
import { useState } from "react";
import { api, refresh, unwrap, useCan, useConversation, useDirectory } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { formatDateTime, Select, TextField } from "@/ui";
import { sendMessage } from "../outbox/send";
import { messageOf } from "../transcript/chat/model";
import { linkTo } from "../transcript/reveal";
import styles from "./Dialogs.module.css";
import { FormDialog } from "./FormDialog";

interface RedactDialogProps {
  entry: TranscriptEntry;
  /** Whether the entry has earlier versions, which only the server can search. */
  isRevised?: boolean;
  onClose: () => void;
}

/** Permanently removes a file, a message or parts of a message, or asks a colleague who may do so. */
export function RedactDialog(props: RedactDialogProps) {
  return useCan("data:erase") ? <RedactForm {...props} /> : <RequestForm {...props} />;
}

function RequestForm({ entry: { conversation, seq, at_ms }, onClose }: RedactDialogProps) {
  const current = useConversation(conversation).data;
  const people = (useDirectory().data?.agents ?? []).filter(({ can_redact, disabled }) => can_redact && !disabled);
  const [chosen, setChosen] = useState<string>();
  const person = people.find(({ agent }) => agent === chosen) ?? people[0];
  function ask() {
    if (!person) return;
    const request = t("conversation.redact.ask.note", { name: person.name, time: formatDateTime(at_ms) });
    const text = current ? `${request}\n${linkTo(current, { seq })}` : request;
    return sendMessage({ type: "note", conversation, body: { text }, mentions: [person.agent] });
  }
  return (
    <FormDialog
      title={t("conversation.redact.ask.title")}
      description={t("conversation.redact.ask.description")}
      submitLabel={t("conversation.redact.ask.submit")}
      isDisabled={!person}
      onSubmit={ask}
      onClose={onClose}
    >
      <Select
        label={t("conversation.redact.ask.who")}
        description={t("conversation.redact.ask.hint")}
        items={people.map(({ agent, name }) => ({ id: agent, label: name }))}
        value={person?.agent}
        onChange={setChosen}
      />
    </FormDialog>
  );
}

function RedactForm({ entry: { conversation, seq, content }, isRevised, onClose }: RedactDialogProps) {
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
          validate={() =>
            isRevised || substrings.every((part) => text.includes(part)) ? null : t("conversation.redact.notFound")
          }
        />
      )}
    </FormDialog>
  );
}
