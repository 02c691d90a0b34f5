import type { Conversation } from "@kaiwa/sdk";
import { useState } from "react";
import { api, cacheConversation, customerName, refreshLists, unwrap, updateConversation } from "@/data";
import { t } from "@/i18n";
import { Banner, toast } from "@/ui";
import { waitForSends } from "../drafts/pending";
import { attempt, statusSnapshot } from "../operations";
import { pathOf } from "../queries";
import { ConversationPicker } from "./ConversationPicker";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

/** Merges a duplicate into the open conversation. It suggests the contact's other conversations. */
export function MergeDialog({ conversation: target, onClose }: ConversationDialogProps) {
  const [source, setSource] = useState<Conversation>();
  const numbers = { source: source?.number, target: target.number };

  async function merge() {
    if (!source) return;
    await Promise.all([source, target].map(waitForSends));
    cacheConversation(
      await unwrap(
        api.POST("/v1/conversations/{conversation}/merge", {
          params: pathOf(target),
          body: { source: source.conversation },
        }),
      ),
    );
    refreshLists();
    const undo = async () => {
      // Only reopening undoes a merge.
      await updateConversation(source.conversation, { status: "open" });
      if (source.status !== "open") await updateConversation(source.conversation, statusSnapshot(source));
    };
    toast(t("conversation.done.merged", numbers), { undo: () => attempt(undo) });
  }

  return (
    <FormDialog
      size="md"
      title={t("conversation.merge.title", numbers)}
      submitLabel={t("conversation.merge.submit")}
      isDisabled={!source}
      onSubmit={merge}
      onClose={onClose}
    >
      <ConversationPicker
        except={target.conversation}
        suggest={{ customer: target.customer }}
        value={source}
        onChange={setSource}
      />
      {source && <p>{t("conversation.merge.effect", numbers)}</p>}
      {source && source.customer !== target.customer && (
        <Banner tone="warning">{t("conversation.merge.otherContact", { name: customerName(target) })}</Banner>
      )}
      {source?.live && source.status !== "resolved" && (
        <Banner tone="warning">{t("conversation.endWarning", { name: customerName(source) })}</Banner>
      )}
    </FormDialog>
  );
}
