import { useRef } from "react";
import { paragraphs } from "../drafts/document";
import { insertIntoDraft } from "../drafts/drafts";
import { focusComposer } from "../drafts/focus";
import { attempt } from "../operations";

/** Adds text from the transcript to the user's reply, without sending it. */
export function addToReply(conversation: string, text: string, { isMarkdown = false, isQuote = false }): Promise<void> {
  return attempt(async () => {
    const content = isMarkdown ? (await import("../drafts/html")).toReply(text) : paragraphs(text);
    insertIntoDraft(conversation, isQuote ? [{ type: "blockquote", content }, ...paragraphs("")] : content);
    // A menu first returns the focus to its button.
    setTimeout(() => focusComposer(conversation));
  });
}

/** Returns the selected text of a message. A selection that reaches into other messages, or notes, is cut to it. */
function selectedIn(message: Element): string {
  // An HTML email is a document with a selection of its own.
  for (const frame of message.querySelectorAll("iframe")) {
    const text = frame.contentDocument?.getSelection()?.toString().trim();
    if (text) return text;
  }
  const selection = getSelection();
  const range = selection?.rangeCount ? selection.getRangeAt(0).cloneRange() : undefined;
  if (!selection || !range || range.collapsed || !range.intersectsNode(message)) return "";
  if (!message.contains(range.startContainer)) range.setStart(message, 0);
  if (!message.contains(range.endContainer)) range.setEnd(message, message.childNodes.length);
  // Only a selection's text has the line breaks. That of a range does not.
  selection.setBaseAndExtent(range.startContainer, range.startOffset, range.endContainer, range.endOffset);
  return selection.toString().trim();
}

/**
 * Quotes a message in the user's reply, or only the part of it that they have selected. `button` and `onOpenChange`
 * belong to the message's menu, because the selection cannot be read once the menu is open.
 */
export function useQuote(conversation: string) {
  const button = useRef<HTMLButtonElement>(null);
  const selected = useRef("");
  return {
    button,
    onOpenChange(isOpen: boolean) {
      const message = button.current?.closest("article");
      if (isOpen) selected.current = message ? selectedIn(message) : "";
    },
    quote: (text: string, isMarkdown: boolean) =>
      selected.current
        ? addToReply(conversation, selected.current, { isQuote: true })
        : addToReply(conversation, text, { isMarkdown, isQuote: true }),
  };
}
