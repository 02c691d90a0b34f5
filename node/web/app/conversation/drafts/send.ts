import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { send } from "../outbox/send";
import type { MessageCommand } from "../outbox/store";
import { mentionedAgents } from "./document";
import { getDrafts, type MessageMode, updateDraft } from "./drafts";

/** The server's limit. */
export const TEXT_MAX_BYTES = 32 << 10;

/** Moves a draft, whose text is given as `body`, to the outbox. The editor is then empty, and the user can keep typing. */
export function sendDraft(conversation: string, mode: MessageMode, body: Schemas["Text"] | undefined): void {
  if (body && new Blob([body.text]).size > TEXT_MAX_BYTES) {
    toast.error(t("composer.tooLong"));
    return;
  }
  const draft = getDrafts(conversation)[mode] ?? {};
  const type = mode === "reply" ? "message" : mode;
  const mentions = mentionedAgents(draft.doc ?? {});
  const command: MessageCommand | undefined =
    body && (type === "note" ? { type, conversation, body, mentions } : { type, conversation, body });
  void send({ kind: "message", conversation, mode, command, files: draft.files ?? [], draft });
  updateDraft(conversation, mode, () => ({}));
}
