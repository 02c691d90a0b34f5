import type { Schemas } from "@kaiwa/sdk";
import { decodeHtmlEntities, type JSONContent, Node } from "@tiptap/core";
import { MarkdownManager } from "@tiptap/markdown";
import { Lexer, type Token } from "marked";
import { flatten, plainText } from "@/conversation/drafts/document";
import type { Draft } from "@/conversation/drafts/drafts";
import { formatting, image } from "@/conversation/drafts/extensions";
import { splitLinks } from "@/conversation/links";
import { MARKDOWN, RICH } from "@/data/body";

const backslash = Node.create({ name: "backslash", renderMarkdown: () => "\\" });
const markdown = new MarkdownManager({ extensions: [formatting, image, backslash] });
const EMAIL = /((?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)+)/;
const PLAIN_NODES = ["doc", "paragraph", "text", "hardBreak", "mention"];

const isFormatted = (node: JSONContent) =>
  !PLAIN_NODES.includes(node.type ?? "") || node.marks?.some((mark) => mark.attrs?.href !== node.text);

function splitEmails(text: string): { text: string; href?: string }[] {
  return text
    .split(EMAIL)
    .flatMap((run, index) => (run ? { text: run, href: index % 2 ? `mailto:${run}` : undefined } : []));
}

/** Rewrites the parts of a paragraph that the serializer would turn into ambiguous Markdown. */
function disambiguate(node: JSONContent, index: number, siblings: JSONContent[]): JSONContent[] {
  const { text, marks = [] } = node;
  if (!text || marks.some(({ type }) => type === "link" || type === "code")) return [node];
  const previous = siblings[index - 1];
  const plain = (text?: string) => (text ? [{ type: "text", text }] : []);
  if (!marks.length) {
    // A line that starts with `--`, `#` or `1)` would become a heading or a list.
    const marker = (!previous || previous.type === "hardBreak") && /^ *(?:(?=[-+#=|])|\d+(?=[.)]))/.exec(text);
    return marker ? [...plain(marker[0]), { type: backslash.name }, ...plain(text.slice(marker[0].length))] : [node];
  }
  // Emphasis cannot start or end with punctuation next to a letter, as in これは**「重要」**です.
  const start = /[\p{L}\p{N}]$/u.test(previous?.text ?? "") ? text.search(/[^\p{P}\p{S}]|$/u) : 0;
  const end = /^[\p{L}\p{N}]/u.test(siblings[index + 1]?.text ?? "") ? text.search(/[\p{P}\p{S}]*$/u) : text.length;
  if (start >= end) return plain(text);
  return [...plain(text.slice(0, start)), { ...node, text: text.slice(start, end) }, ...plain(text.slice(end))];
}

function renderedText(token: Token): string {
  if (token.type === "image") return "";
  const children: Token[] | undefined = "items" in token ? token.items : "tokens" in token ? token.tokens : undefined;
  if (children) return children.map(renderedText).join("");
  if (token.type === "text") return decodeHtmlEntities(token.text);
  return "text" in token ? token.text : "";
}

/** Returns whether Markdown shows the characters of a document, apart from white space. */
function showsSameText(source: string, doc: JSONContent): boolean {
  const compact = (parts: string[]) => parts.join("").replace(/\s/g, "");
  return compact(Lexer.lex(source).map(renderedText)) === compact(flatten(doc).map(({ text = "" }) => text));
}

/** Rewrites a node so that its Markdown renders the way that it looked in the editor. */
function normalize(node: JSONContent): JSONContent[] {
  const { type, text, marks = [] } = node;
  if (type === "mention") return [{ type: "text", text: plainText(node), marks }];
  if (text && !marks.some((mark) => mark.type === "link" || mark.type === "code")) {
    // The serializer escapes underscores, which would break a bare URL or email address.
    return splitLinks(text)
      .flatMap((run) => (run.href ? run : splitEmails(run.text)))
      .map(({ text, href }) => ({
        type,
        text,
        marks: href ? [...marks, { type: "link", attrs: { href } }] : marks,
      }));
  }
  if (!node.content || type === "codeBlock") return [node];
  if (type === "paragraph") return [{ ...node, content: node.content.flatMap(normalize).flatMap(disambiguate) }];

  // A paragraph in the editor is one line. Only an empty line starts a Markdown paragraph.
  const content: JSONContent[] = [];
  let open: JSONContent[] | undefined;
  for (const child of node.content.flatMap(normalize)) {
    const line = child.type === "paragraph" ? (child.content ?? []) : undefined;
    if (line?.length && open) {
      open.push({ type: "hardBreak" }, ...line);
    } else {
      open = line?.length ? line : undefined;
      if (open || !line) content.push(child);
    }
  }
  // The serializer throws on a list item without content, such as the one that Enter has just added.
  return content.length || type === "doc" ? [{ ...node, content }] : [];
}

/**
 * Returns the message body for a draft, or `undefined` if it has no text.
 * Rich messages, such as those with quick replies, cannot carry formatting.
 */
export function serialize({ doc, choices, place, verbatim }: Draft): Schemas["Text"] | undefined {
  const text = plainText(doc);
  if (!doc || !text) return undefined;
  const { sticker, original } = verbatim?.text === text ? verbatim : {};
  if (choices?.length || place || sticker || original) {
    return { media_type: RICH, text: JSON.stringify({ text, choices, place, sticker, original }) };
  }
  // Only email can carry inline images. A draft has some if its conversation has moved to another channel.
  return flatten(doc).some(({ type }) => type === "image")
    ? { media_type: "text/plain", text }
    : serializeDocument(doc);
}

/** Returns a document as Markdown, or as plain text if it has no formatting. Images have their `stagedUrl`. */
export function serializeDocument(doc: JSONContent = { type: "doc" }): Schemas["Text"] {
  const text = plainText(doc);
  if (!flatten(doc).some(isFormatted)) return { media_type: "text/plain", text };
  const [normalized = doc] = normalize(doc);
  const source = markdown.serialize(normalized).trim();
  // Markdown cannot express every document. Losing the formatting is better than changing the text.
  return source && showsSameText(source, normalized)
    ? { media_type: MARKDOWN, text: source }
    : { media_type: "text/plain", text };
}
