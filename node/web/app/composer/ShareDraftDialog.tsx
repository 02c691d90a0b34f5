import { useState } from "react";
import { type ConversationDialogProps, FormDialog } from "@/conversation/dialogs/FormDialog";
import { flatten, paragraphs, plainText } from "@/conversation/drafts/document";
import { useDrafts } from "@/conversation/drafts/drafts";
import { sendMessage } from "@/conversation/outbox/send";
import { useDirectory, useSession } from "@/data";
import { MARKDOWN } from "@/data/body";
import { t } from "@/i18n";
import { Select } from "@/ui";
import { serializeDocument } from "./serialize";

/** The characters that a backslash makes literal in Markdown. */
const PUNCTUATION = /[!-/:-@[-`{-~]/g;

/** Copies the text of the reply that is being written to a note that mentions a colleague. */
export function ShareDraftDialog({ conversation: { conversation }, onClose }: ConversationDialogProps) {
  const me = useSession().agent;
  const doc = useDrafts(conversation).reply?.doc;
  const text = plainText(doc);
  const people = (useDirectory().data?.agents ?? []).filter(
    ({ agent, bot, disabled }) => agent !== me && !bot && !disabled,
  );
  const [chosen, setChosen] = useState<string>();
  const person = people.find(({ agent }) => agent === chosen);
  function share() {
    if (!person || !doc) return;
    // A note cannot carry inline images.
    const content = flatten(doc).some(({ type }) => type === "image") ? paragraphs(text) : doc.content;
    const quote = serializeDocument({ type: "doc", content: [{ type: "blockquote", content }] });
    const quoted = quote.media_type === MARKDOWN ? quote.text : text.replace(PUNCTUATION, "\\$&").replace(/^/gm, "> ");
    const note = `${t("composer.share.note", { name: person.name })}\n\n${quoted}`;
    const body = { media_type: MARKDOWN, text: note };
    return sendMessage({ type: "note", conversation, body, mentions: [person.agent] });
  }
  return (
    <FormDialog
      title={t("composer.share.title")}
      description={t(text ? "composer.share.description" : "composer.share.empty")}
      submitLabel={t("composer.share.submit")}
      isDisabled={!person || !text}
      onSubmit={share}
      onClose={onClose}
    >
      <Select
        label={t("composer.share.who")}
        items={people.map(({ agent, name }) => ({ id: agent, label: name }))}
        value={chosen}
        onChange={setChosen}
      />
    </FormDialog>
  );
}
