import { useState } from "react";
import { prepareReply } from "@/conversation/claim";
import { type ConversationDialogProps, FormDialog } from "@/conversation/dialogs/FormDialog";
import { waitForSends } from "@/conversation/drafts/pending";
import { pathOf } from "@/conversation/queries";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { bodyOf, type FilledTemplate, findTemplate } from "./model";
import { useTemplates } from "./queries";
import { TemplateEditor } from "./TemplateEditor";

/** Sends one of the messaging service's templates as a reply. */
export function TemplateDialog({ conversation, onClose }: ConversationDialogProps) {
  const templates = useTemplates(conversation);
  const [filled, setFilled] = useState<FilledTemplate>();
  const template = findTemplate(templates.list, filled);
  async function send() {
    if (!template || !filled) return;
    await waitForSends(conversation);
    await prepareReply(conversation.conversation);
    // Unlike the socket, the REST API checks the template before it stores the message.
    const request = { params: pathOf(conversation), body: { body: bodyOf(template, filled) } };
    await unwrap(api.POST("/v1/conversations/{conversation}/messages", request));
  }
  return (
    <FormDialog
      size="lg"
      title={t("composer.template.send")}
      submitLabel={t("composer.send.reply")}
      isDisabled={!template}
      onSubmit={send}
      onClose={onClose}
    >
      <TemplateEditor isAlone templates={templates} value={filled} onChange={setFilled} />
    </FormDialog>
  );
}
