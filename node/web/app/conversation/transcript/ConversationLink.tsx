import { type MouseEvent, useState } from "react";
import { customerName, findConversation } from "@/data";
import { t } from "@/i18n";
import { followLink } from "@/navigation/links";
import type { ReferenceProps } from "./Markdown";

/** A link to a conversation or one of its messages. Its tooltip is fetched on hover, so showing a note costs nothing. */
export function ConversationLink({ number, hash = "", children }: ReferenceProps) {
  const href = `/conversations/${number}${hash}`;
  const [title, setTitle] = useState<string>();
  async function describe() {
    // Opening the link explains why the conversation is unavailable.
    const found = await findConversation(number).catch(() => undefined);
    setTitle(found && [customerName(found), found.subject].filter(Boolean).join(" · "));
  }
  function open(event: MouseEvent) {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    followLink(href);
  }
  return (
    <a href={href} title={title} onPointerEnter={describe} onClick={open}>
      {children ?? (hash ? t("conversation.messageLink", { number }) : `#${number}`)}
    </a>
  );
}
