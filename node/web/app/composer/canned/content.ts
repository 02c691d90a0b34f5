import type { Conversation, Schemas } from "@kaiwa/sdk";
import type { JSONContent } from "@tiptap/core";
import { paragraphs } from "@/conversation/drafts/document";
import { attributeOf } from "@/conversation/queries";
import { toReply } from "../html";
import { fillMarkdown, fillPlaceholders, type Names } from "./placeholders";

export type CannedResponse = Schemas["CannedResponse"];

/** Returns a name that the customer can be addressed by, as opposed to an address or an ID. */
export function personalName(conversation: Conversation): string | undefined {
  const isName = (name?: string | null) =>
    name && name !== conversation.customer && /\p{L}/u.test(name) && !/@|[\da-f]{16}/.test(name);
  return [conversation.contact_name, attributeOf(conversation, "name")].find(isName) ?? undefined;
}

/** Returns a response as blocks for the editor. With `names`, its placeholders are filled in. */
export function contentOf({ text, markdown }: CannedResponse, names?: Names): JSONContent[] {
  if (markdown) return toReply(names ? fillMarkdown(text, names) : text);
  return paragraphs(names ? fillPlaceholders(text, names) : text);
}

/** Joins plain paragraphs into one, so that they continue the line or the list item in which the cursor is. */
export function inlined(blocks: JSONContent[]): JSONContent[] {
  if (blocks.some(({ type }) => type !== "paragraph")) return blocks;
  return blocks.flatMap((line, index) => [...(index ? [{ type: "hardBreak" }] : []), ...(line.content ?? [])]);
}
