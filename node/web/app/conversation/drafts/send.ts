import type { Schemas } from "@kaiwa/sdk";
import { reportNotSent } from "@/agent/notices";
import { errorMessage, getConversation, getSession, sendMessage, updateConversation } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { accessTo } from "../access";
import { claim } from "../operations";
import { mentionedAgents, plainText } from "./document";
import { type Draft, getDrafts, type MessageMode, updateDraft } from "./drafts";
import { sendFile } from "./files";
import { trackSubmission } from "./pending";

/** The server's limit. */
export const TEXT_MAX_BYTES = 32 << 10;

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
 * Sends a draft's files and then its text, given as `body`, so that the text never goes without them. The editor is
 * emptied at once so that the user can keep typing. Text that was not sent is back in the draft, or in the transcript as
 * a failed message.
 */
export function sendDraft(conversation: string, mode: MessageMode, body: Schemas["Text"] | undefined): void {
  if (body && new Blob([body.text]).size > TEXT_MAX_BYTES) {
    toast.error(t("composer.tooLong"));
    return;
  }
  const draft = getDrafts(conversation)[mode] ?? {};
  const result = submit(conversation, mode, draft, body);
  trackSubmission({ conversation, mode, text: plainText(draft.doc), hasFiles: Boolean(draft.files?.length), result });
}

async function submit(conversation: string, mode: MessageMode, draft: Draft, body?: Schemas["Text"]): Promise<boolean> {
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

  addEventListener("pagehide", restore);
  try {
    const preparation = mode === "reply" && prepareReply(conversation);
    if (preparation) await preparation;
    for (const { id } of files) if (!isRestored && !(await sendFile(conversation, mode, id))) restore();
  } catch (error) {
    restore();
    reportNotSent(conversation, errorMessage(error));
  } finally {
    removeEventListener("pagehide", restore);
  }

  // The text is in the editor again after a failure, or a return from the back/forward cache.
  if (isRestored) return false;

  if (body) {
    const type = mode === "reply" ? "message" : mode;
    void sendMessage(
      type === "note" ? { type, conversation, body, mentions: mentionedAgents(doc) } : { type, conversation, body },
    );
  }
  return true;
}
