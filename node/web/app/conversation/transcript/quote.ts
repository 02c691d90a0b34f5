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

/** Quotes a message in the user's reply, or only the part of it that they have selected. */
export function quoteInReply(conversation: string, text: string, isMarkdown: boolean): Promise<void> {
  const selected = getSelection()?.toString().trim();
  return selected && text.includes(selected)
    ? addToReply(conversation, selected, { isQuote: true })
    : addToReply(conversation, text, { isMarkdown, isQuote: true });
}
