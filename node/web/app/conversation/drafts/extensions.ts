import { Node } from "@tiptap/core";
import { Mention } from "@tiptap/extension-mention";
import { StarterKit } from "@tiptap/starter-kit";
import { safeUrl } from "../links";
import { stagedUrl } from "./document";

/** The formatting that Markdown, and therefore every channel, can carry. */
export const formatting = StarterKit.configure({
  heading: false,
  horizontalRule: false,
  underline: false,
  dropcursor: false,
  gapcursor: false,
  trailingNode: false,
  link: { openOnClick: false, autolink: false, isAllowedUri: (url) => safeUrl(url) !== undefined },
});

/** The mention node without its popup, which `useSuggestions` provides. */
export const mention = Mention.extend({ addProseMirrorPlugins: () => [] });

/** An inline image of an email. Its attributes are a `StagedFile`, so pasted HTML cannot add a remote image. */
export const image = Node.create({
  name: "image",
  group: "inline",
  inline: true,
  draggable: true,
  addAttributes: () => ({
    id: { parseHTML: (element) => element.dataset.staged },
    name: { parseHTML: (element) => element.getAttribute("alt") ?? "" },
    bytes: { parseHTML: (element) => Number(element.dataset.bytes) },
  }),
  parseHTML: () => [{ tag: "img[data-staged]" }],
  renderHTML: ({ node: { attrs } }) => ["img", { "data-staged": attrs.id, "data-bytes": attrs.bytes, alt: attrs.name }],
  renderMarkdown: ({ attrs }) => `![${attrs?.name.replace(/[^\p{L}\p{N}.-]+/gu, " ")}](${stagedUrl(attrs?.id)})`,
});
