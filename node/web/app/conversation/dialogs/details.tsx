import type { Conversation } from "@kaiwa/sdk";
import { useState } from "react";
import { api, customerName, displayName, unwrap, updateConversation, useResources } from "@/data";
import { t } from "@/i18n";
import { Radio, RadioGroup, TextField } from "@/ui";
import { isLive, isPhoneCall } from "../access";
import { applyUpdate, finishWrapUp, resolve, updateWithUndo } from "../operations";
import { pathOf, useQueueResources } from "../queries";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";
import { useFieldInputs } from "./required";

const summaryOf = ({ attributes }: Conversation) => String(attributes?.["staff.summary"] ?? "");

function saveSummary(conversation: Conversation, summary: string) {
  return unwrap(
    api.PATCH("/v1/conversations/{conversation}/attributes", {
      params: pathOf(conversation),
      body: { attributes: { summary: summary.trim() || null } },
    }),
  );
}

function SummaryField(props: { value: string; onChange: (value: string) => void; autoFocus?: boolean }) {
  return (
    <TextField
      {...props}
      multiline
      rows={3}
      maxLength={1024}
      label={t("conversation.summary.label")}
      description={t("conversation.summary.hint")}
    />
  );
}

/** Ends a chat or call, resolves a conversation or finishes wrap-up, with an optional disposition and summary. */
export function ResolveDialog({ conversation: current, onClose }: ConversationDialogProps) {
  const dispositions = useQueueResources("disposition", current);
  const [choice, setChoice] = useState(current.disposition ?? "");
  const [summary, setSummary] = useState(summaryOf(current));
  const live = isLive(current);
  const [shownFields] = useState(current.fields);
  const missing = useResources("conversation_field")
    .data?.filter(({ name, resource }) => resource.required && (shownFields?.[name] ?? "") === "")
    .map(({ name }) => name);
  // Ending a call must not wait for anything. Its wrap-up asks instead.
  const required = useFieldInputs((isPhoneCall(current) && current.phase !== "wrap_up" ? undefined : missing) ?? []);
  const isWrapUp = current.phase === "wrap_up";
  const isEnding = Boolean(live) && current.status !== "resolved";
  const ending = current.channel === "voice" ? "endCall" : "endChat";
  const label = t(`conversation.action.${isWrapUp ? "finishWrapUp" : isEnding ? ending : "resolve"}`);

  async function submit() {
    const disposition = choice || undefined;
    if (summary !== summaryOf(current)) await saveSummary(current, summary);
    if (required.inputs.length) await updateConversation(current.conversation, { fields: required.values });
    if (isWrapUp) await finishWrapUp(current, disposition);
    else if (live) await applyUpdate(current, { status: "resolved", disposition });
    else await resolve(current, disposition);
  }

  return (
    <FormDialog
      title={label}
      submitLabel={label}
      isDanger={isEnding}
      description={isEnding ? t("conversation.endWarning", { name: customerName(current) }) : undefined}
      onSubmit={submit}
      onClose={onClose}
    >
      {required.inputs}
      {dispositions.length > 0 && (
        <RadioGroup label={t("conversation.disposition")} value={choice} onChange={setChoice}>
          <Radio value="" autoFocus={!isEnding && !choice && !required.inputs.length}>
            {t("common.none")}
          </Radio>
          {dispositions.map(({ name, resource }) => (
            <Radio key={name} value={name} description={resource.description}>
              {displayName("disposition", name)}
            </Radio>
          ))}
        </RadioGroup>
      )}
      <SummaryField value={summary} onChange={setSummary} />
    </FormDialog>
  );
}

/** Confirms marking a live conversation as spam, which ends it. */
export function SpamDialog({ conversation, onClose }: ConversationDialogProps) {
  const label = t("conversation.action.spam");
  return (
    <FormDialog
      isDanger
      title={label}
      submitLabel={label}
      description={t("conversation.endWarning", { name: customerName(conversation) })}
      onSubmit={() => applyUpdate(conversation, { spam: true })}
      onClose={onClose}
    />
  );
}

export function SubjectDialog({ conversation, onClose }: ConversationDialogProps) {
  const [subject, setSubject] = useState(conversation.subject ?? "");
  return (
    <FormDialog
      size="md"
      title={t("conversation.action.subject")}
      submitLabel={t("common.save")}
      onSubmit={() => updateWithUndo(conversation, { subject })}
      onClose={onClose}
    >
      <TextField
        autoFocus
        label={t("conversation.subject.label")}
        description={t("conversation.subject.hint")}
        value={subject}
        onChange={setSubject}
      />
    </FormDialog>
  );
}

/** Edits the summary, starting from the AI assistant's if there is no other. */
export function SummaryDialog({ conversation, onClose }: ConversationDialogProps) {
  const [summary, setSummary] = useState(
    summaryOf(conversation) || String(conversation.attributes?.["staff.model_summary"] ?? ""),
  );
  return (
    <FormDialog
      size="md"
      title={t("conversation.action.summary")}
      submitLabel={t("common.save")}
      onSubmit={() => saveSummary(conversation, summary)}
      onClose={onClose}
    >
      <SummaryField autoFocus value={summary} onChange={setSummary} />
    </FormDialog>
  );
}
