/** Converts a file through HTML and the editor's schema, so that the result has only what the editor can keep. */
import { getSchema } from "@tiptap/core";
import { DOMParser as SchemaParser } from "@tiptap/pm/model";
import { Marked, type TokenizerAndRendererExtension } from "marked";
import { bareUrl } from "@/conversation/bareUrl";
import { trimCodeBlocks } from "@/conversation/drafts/html";
import { safeUrl } from "@/conversation/links";
import { t } from "@/i18n";
import { extensions, isRelative } from "../editor/schema";
import { toMarkdown } from "../editor/toMarkdown";
import { expandShortcodes } from "./shortcodes";
import { humanize, type Source } from "./source";

const EMBEDS = "audio, canvas, embed, iframe, input, math, object, script, select, svg, template, video";
const FOREIGN_SYNTAX =
  /\{\{.{0,40}|\{%.{0,40}|\[\^\w+\]|\[\[.{1,40}?\]\]|^(?::::|!!!|\?\?\?|=== "|import .* from ).{0,40}/m;
const CALLOUTS = [
  /^(?<fence>:{3,}) *(?<kind>\w+)(?<title>.*)\n(?<body>(?:.*\n)*?)\k<fence> *(?:\n|$)/,
  /^(?:!!!|\?\?\?\+?) *(?<kind>\w+)(?<title>.*)\n(?<indented>(?: {4}.*\n?| *\n)+)/,
  /^> *\[!(?<kind>\w+)\](?<title>.*)\n(?<indented>(?:>.*\n?)+)/,
];

/** Turns the callouts of Docusaurus, MkDocs and GitHub into quotations. */
const callout: TokenizerAndRendererExtension = {
  name: "callout",
  level: "block",
  tokenizer(source) {
    const match = CALLOUTS.map((pattern) => pattern.exec(source)).find(Boolean);
    if (!match?.groups) return undefined;
    const { kind = "", title = "", indented = "", body = indented.replace(/^( {4}|> ?)/gm, "") } = match.groups;
    const heading = title.trim().replace(/^["[]|["\]]$/g, "") || humanize(kind.toLowerCase());
    return { type: "blockquote", raw: match[0], tokens: this.lexer.blockTokens(`**${heading}**\n\n${body}`, []) };
  },
};

const reader = new Marked({
  extensions: [callout],
  // A footnote would otherwise be read as the definition of a link, and vanish.
  tokenizer: { def: (source) => (source.startsWith("[^") ? undefined : false), url: bareUrl },
  renderer: {
    checkbox: ({ checked }) => (checked ? "☑ " : "☐ "),
    // Even parsing a style attribute violates the Content Security Policy.
    html: ({ text }) => text.replace(/(<\w[^<>]*\s)style=/gi, "$1data-style="),
  },
});
const parser = SchemaParser.fromSchema(getSchema(extensions));

export interface References {
  /** Returns the name of the article that a relative link refers to. */
  article(href: string): string | undefined;
  /** Uploads the image at a relative or `data:` URL, and returns its path. Rejects if there is none. */
  image(src: string): Promise<string>;
}

/** Returns the title and Markdown of a translation. `warn` receives a sentence for each thing that was left out. */
export async function convert(source: Source, references: References, warn: (message: string) => void) {
  // The content of a template neither runs scripts nor loads images.
  const template = document.createElement("template");
  template.innerHTML = trimCodeBlocks(reader.parse(expandShortcodes(source.body), { async: false }));
  const root = template.content;

  for (const element of root.querySelectorAll("*")) {
    const isComponent = element instanceof HTMLUnknownElement || element.localName.includes("-");
    if (!isComponent && !element.matches(EMBEDS)) continue;
    const href = element.matches("iframe, video, audio") && safeUrl(element.getAttribute("src") ?? undefined);
    warn(t(href ? "knowledge.import.linked" : "knowledge.import.element", { name: element.localName }));
    if (href) element.replaceWith(Object.assign(document.createElement("a"), { href, textContent: href }));
  }
  for (const image of root.querySelectorAll("img")) {
    const src = (image.getAttribute("src") ?? "").replace(/^\/\//, "https://");
    try {
      image.setAttribute("src", src.startsWith("https://") ? src : await references.image(src));
    } catch {
      warn(t("knowledge.import.image", { name: src.slice(0, 100) }));
      image.replaceWith(image.alt);
    }
  }
  for (const link of root.querySelectorAll("a[href]")) {
    const href = (link.getAttribute("href") ?? "").replace(/^\/\//, "https://");
    const name = isRelative(href) && !href.startsWith("#") && references.article(href);
    if (name) link.setAttribute("href", encodeURIComponent(name) + href.replace(/^[^#]*/, ""));
    else if (href.startsWith("#") || safeUrl(href)) link.setAttribute("href", href);
    else {
      warn(t("knowledge.import.link", { name: href }));
      link.replaceWith(...link.childNodes);
    }
  }
  // A cell can hold only paragraphs.
  for (const block of root.querySelectorAll(":is(td, th) :is(ul, ol, li, pre, blockquote, h1, h2, h3, h4)")) {
    block.replaceWith(...block.childNodes, document.createElement("br"));
  }

  const heading = root.querySelector("h1");
  const title = source.title ?? (heading?.textContent.trim() || humanize(source.slug));
  if (heading?.textContent.trim() === title) heading.replaceWith(...heading.querySelectorAll("img"));
  const text = toMarkdown(parser.parse(root));

  for (const code of root.querySelectorAll("code, pre")) code.remove();
  const foreign = FOREIGN_SYNTAX.exec(root.textContent);
  if (foreign) warn(t("knowledge.import.syntax", { name: foreign[0] }));
  return { title, text };
}
