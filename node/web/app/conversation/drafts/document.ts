import type { JSONContent } from "@tiptap/core";

/** Converts plain text to editor content, with one paragraph per line. */
export function paragraphs(text: string): JSONContent[] {
  return text
    .split(/\r?\n/)
    .map((line) => ({ type: "paragraph", content: line ? [{ type: "text", text: line }] : [] }));
}

/** Returns a node and all of its descendants. */
export function flatten(node: JSONContent): JSONContent[] {
  return [node, ...(node.content ?? []).flatMap(flatten)];
}

/** Returns the placeholder that stands for an inline image's URL until the file is uploaded. */
export const stagedUrl = (id: string) => `cid:staged-${id.replace(/\W/g, "_")}-image`;

function textOf(node: JSONContent): string {
  const children = (node.content ?? []).map(textOf);
  switch (node.type) {
    case "text": {
      const text = node.text ?? "";
      const href: string | undefined = node.marks?.find((mark) => mark.type === "link")?.attrs?.href;
      return href && href !== text ? `${text} (${href})` : text;
    }
    case "mention":
      return `@${node.attrs?.label}`;
    case "image":
      return `[${node.attrs?.name}]`;
    case "hardBreak":
      return "\n";
    case "paragraph":
      return children.join("");
    case "bulletList":
      return children.map((item) => `- ${item}`).join("\n");
    case "orderedList":
      return children.map((item, index) => `${index + (node.attrs?.start ?? 1)}. ${item}`).join("\n");
    default:
      return children.join("\n");
  }
}

/** Returns a document as trimmed plain text. List markers and link addresses are kept. */
export function plainText(doc: JSONContent | undefined): string {
  return doc ? textOf(doc).trim() : "";
}

/** Returns the IDs of the agents that a document mentions. */
export function mentionedAgents(doc: JSONContent): string[] {
  return [...new Set(flatten(doc).flatMap((node) => (node.type === "mention" ? [String(node.attrs?.id)] : [])))];
}
