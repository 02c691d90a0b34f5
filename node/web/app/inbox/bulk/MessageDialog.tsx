import type { Conversation } from "@kaiwa/sdk";
import { personalName } from "@/composer/canned/content";
import { fillPlaceholders } from "@/composer/canned/placeholders";
import { checkAndPrepareReply } from "@/composer/obstacles";
import { FormDialog } from "@/conversation/dialogs/FormDialog";
import { TEXT_MAX_BYTES } from "@/conversation/drafts/send";
import { pathOf } from "@/conversation/queries";
import { requestOnce } from "@/conversation/unconfirmed";
import { api, getSession } from "@/data";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import { Audience, audienceOf } from "./Audience";
import { runBulk } from "./run";
import { type BulkDialogProps, closeDialog, type MessageKind, useBulkTexts } from "./state";

function send(kind: MessageKind, conversation: Conversation, template: string) {
  const text = fillPlaceholders(template, { customer: personalName(conversation), agent: getSession().name });
  const options = { params: pathOf(conversation), body: { body: { text } } };
  return requestOnce(
    [kind, options],
    (headers) =>
      kind === "reply"
        ? api.POST("/v1/conversations/{conversation}/messages", { ...options, headers })
        : api.POST("/v1/conversations/{conversation}/notes", { ...options, headers }),
    () => kind === "reply" && checkAndPrepareReply(conversation.conversation),
  );
}

/** Writes one reply or note for several conversations. */
export function MessageDialog({ kind, conversations, selection }: BulkDialogProps & { kind: MessageKind }) {
  const text = useBulkTexts((texts) => texts[kind]);
  const audience = kind === "reply" ? audienceOf(conversations) : undefined;
  function submit() {
    const changes = conversations.map((conversation) => ({
      conversation,
      update: {},
      request: { send: () => send(kind, conversation, text.trim()) },
    }));
    void runBulk(kind, changes, selection);
  }
  return (
    <FormDialog
      size="md"
      title={t(`inbox.bulk.${kind}`, { count: conversations.length })}
      description={audience ? undefined : t("composer.hint.private")}
      submitLabel={audience ? t("inbox.bulk.sendTo", { count: audience.count }) : t("composer.send.note")}
      isDisabled={!text.trim() || audience?.count === 0}
      onSubmit={submit}
      onClose={closeDialog}
    >
      <TextField
        multiline
        autoFocus
        rows={6}
        label={t(`composer.mode.${kind}`)}
        description={t("inbox.bulk.placeholders", {
          customer: "{{ customer }}",
          first: "{{ customer_first_name }}",
          agent: "{{ agent }}",
        })}
        value={text}
        onChange={(value) => useBulkTexts.setState({ [kind]: value })}
        validate={(value) => (new Blob([value]).size > TEXT_MAX_BYTES ? t("composer.tooLong") : null)}
      />
      {audience && <Audience {...audience} />}
    </FormDialog>
  );
}
