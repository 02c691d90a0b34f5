import type { Schemas } from "@kaiwa/sdk";
import { accessTo } from "@/conversation/access";
import { claim } from "@/conversation/operations";
import { errorMessage, getConversation, getSession, sendMessage, updateConversation } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { mentionedAgents, plainText } from "./document";
import { getDrafts, type Mode, updateDraft } from "./drafts";
import { sendFile } from "./files";

/** Replies that follow each other quickly wait for the same request, which keeps them in order. */
const preparing = new Map<string, Promise<unknown>>();

/** Opens a conversation and, if it is unassigned, assigns it to the user. Returns nothing if neither is needed. */
export function prepareReply(id: string): Promise<unknown> | undefined {
  const conversation = getConversation(id);
  if (!conversation || preparing.has(id)) return preparing.get(id);
  const { role, canClaim } = accessTo(conversation, getSession());
  if (role || (!canClaim && conversation.status === "open")) return undefined;
  const request = canClaim ? claim(conversation, { status: "open" }) : updateConversation(id, { status: "open" });
  preparing.set(
    id,
    request.finally(() => preparing.delete(id)),
  );
  return preparing.get(id);
}

/**
 * Sends a draft's text, given as `body`, and then its files. The editor is emptied at once so that the user can keep
 * typing. Never rejects: text that was not sent is back in the draft, or in the transcript as a failed message.
 */
export async function sendDraft(conversation: string, mode: Mode, body: Schemas["Text"] | undefined): Promise<void> {
  const draft = getDrafts(conversation)[mode] ?? {};
  const { doc = {}, files = [] } = draft;
  updateDraft(conversation, mode, () => ({ files }));
  let isRestored = false;
  const restore = () => {
    if (isRestored) return;
    isRestored = true;
    updateDraft(conversation, mode, (newer) => {
      const content = [doc, newer.doc].flatMap((part) => (plainText(part) ? (part?.content ?? []) : []));
      return { ...draft, ...newer, doc: content.length ? { type: "doc", content } : undefined };
    });
  };

  const preparation = mode === "reply" && prepareReply(conversation);
  if (preparation) {
    addEventListener("pagehide", restore);
    try {
      await preparation;
    } catch (error) {
      restore();
      toast.error(t("composer.notSent"), { description: errorMessage(error) });
      return;
    } finally {
      removeEventListener("pagehide", restore);
    }
  }

  // The page has returned from the back/forward cache, and the text is in the editor again.
  if (isRestored) return;

  if (body) {
    const type = mode === "reply" ? "message" : mode;
    const isAccepted = await sendMessage(
      type === "note" ? { type, conversation, body, mentions: mentionedAgents(doc) } : { type, conversation, body },
    );
    if (!isAccepted) return;
  }
  for (const { id } of files) await sendFile(conversation, mode, id);
}
