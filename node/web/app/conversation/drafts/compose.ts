import { create } from "zustand";
import { type EmailAction, type EmailFields, setMode, updateDraft } from "./drafts";
import { focusComposer } from "./focus";

/** The ID of the draft in the New conversation dialog. */
export const NEW_EMAIL = "new-email";

/** Whether the New conversation dialog is open. */
export const useNewConversationOpen = create<boolean>(() => false);

/**
 * Shows the composer for an email. `inReplyTo` is the sequence number of the message to answer or forward. The draft
 * keeps its text and files, and gets the default recipients and subject unless `target` sets them.
 */
export function composeEmail(conversation: string, target: EmailFields & { action: EmailAction }): void {
  const mode = target.action === "reply" || target.action === "reply_all" ? "reply" : "side";
  updateDraft(conversation, mode, (draft) => ({ ...draft, email: { signature: draft.email?.signature, ...target } }));
  setMode(conversation, mode);
  focusComposer(conversation);
}
