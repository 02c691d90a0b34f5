import type { Conversation, Schemas } from "@kaiwa/sdk";
import type { JSONContent } from "@tiptap/core";
import { flatten, paragraphs } from "@/conversation/drafts/document";
import { cannedAttachment } from "@/conversation/drafts/files";
import { toReply } from "@/conversation/drafts/html";
import { attributeOf } from "@/conversation/queries";
import { MARKDOWN } from "@/data/body";
import { serializeDocument } from "../serialize";
import { fillMarkdown, fillPlaceholders, type Names } from "./placeholders";

export type CannedResponse = Schemas["CannedResponse"];

/** Returns a name that the customer can be addressed by, as opposed to an address or an ID. */
export function personalName(conversation: Conversation): string | undefined {
  const isName = (name?: string | null) =>
    name && name !== conversation.customer && /\p{L}/u.test(name) && !/@|[\da-f]{16}/.test(name);
  return [conversation.contact_name, attributeOf(conversation, "name")].find(isName) ?? undefined;
}

/** Returns whether a response's text shows a file as an image, as in `![Size chart](cid:DIGEST)`. */
export const isEmbedded = ({ sha256 }: Schemas["CannedFile"], { text, markdown }: CannedResponse) =>
  Boolean(markdown) && text.includes(`](cid:${sha256})`);

/** Returns a response as blocks for the editor. With `names`, its placeholders are filled in. */
export function contentOf(
  { text, markdown, files = [] }: CannedResponse,
  names?: Names,
  { hasImages = false } = {},
): JSONContent[] {
  if (!markdown) return paragraphs(names ? fillPlaceholders(text, names) : text);
  function withFiles(node: JSONContent): JSONContent[] {
    if (node.type !== "image") return [node.content ? { ...node, content: node.content.flatMap(withFiles) } : node];
    const file = files.find(({ sha256 }) => sha256 === node.attrs?.id);
    return file ? [{ type: "image", attrs: cannedAttachment(file, "") }] : [];
  }
  return toReply(names ? fillMarkdown(text, names) : text, { hasImages }).flatMap(withFiles);
}

/** Returns the text of an editor's document, and the files of its images. It is the inverse of `contentOf`. */
export function responseOf(doc: JSONContent) {
  const { text, media_type } = serializeDocument(doc);
  const images = flatten(doc).flatMap(({ type, attrs }) => {
    const sha256 = type === "image" && /^canned\/(\w+)\//.exec(attrs?.id)?.[1];
    return sha256 ? [[sha256, { sha256, name: String(attrs?.name), bytes: Number(attrs?.bytes) }] as const] : [];
  });
  return {
    text: text.replace(/\(cid:staged-canned_([\da-f]{64})_\w*-image\)/g, "(cid:$1)"),
    markdown: media_type === MARKDOWN || undefined,
    images: [...new Map(images).values()],
  };
}

/** Joins plain paragraphs into one, so that they continue the line or the list item in which the cursor is. */
export function inlined(blocks: JSONContent[]): JSONContent[] {
  if (blocks.some(({ type }) => type !== "paragraph")) return blocks;
  return blocks.flatMap((line, index) => [...(index ? [{ type: "hardBreak" }] : []), ...(line.content ?? [])]);
}
