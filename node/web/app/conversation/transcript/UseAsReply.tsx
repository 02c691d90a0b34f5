import { Reply } from "lucide-react";
import { t } from "@/i18n";
import { Button } from "@/ui";
import { insertIntoDraft } from "../drafts/drafts";
import { focusComposer } from "../drafts/focus";
import { toReply } from "../drafts/html";

/** Adds a shared draft to the user's reply, without sending it. */
export function UseAsReply({
  conversation,
  text,
  isMarkdown,
}: {
  conversation: string;
  text: string;
  isMarkdown: boolean;
}) {
  function insert() {
    insertIntoDraft(conversation, isMarkdown ? toReply(text) : text);
    focusComposer(conversation);
  }
  return (
    <Button size="sm" icon={Reply} className="no-print" onPress={insert}>
      {t("conversation.useAsReply")}
    </Button>
  );
}
