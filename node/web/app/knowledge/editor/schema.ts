import type { Mark } from "@tiptap/core";
import { Image } from "@tiptap/extension-image";
import { Table, TableCell, TableHeader, TableRow } from "@tiptap/extension-table";
import { StarterKit } from "@tiptap/starter-kit";
import { safeUrl } from "@/conversation/links";

/** A relative link names another article, or a heading. */
export const isRelative = (href: string) => !URL.canParse(href) && !href.startsWith("//");

const cell = { content: "paragraph+" };

/** The formatting that an article's Markdown can express. */
export const extensions = [
  StarterKit.extend({
    // By default, inline code removes other marks, and with them the link around it.
    addExtensions() {
      return (this.parent?.() ?? []).map((part) =>
        part.name === "code" ? (part as Mark).extend({ excludes: "code" }) : part,
      );
    },
  }).configure({
    underline: false,
    link: {
      openOnClick: false,
      defaultProtocol: "https",
      isAllowedUri: (href) => isRelative(href) || Boolean(safeUrl(href)),
    },
  }),
  Image.configure({ inline: true }),
  Table,
  TableRow,
  TableHeader.extend(cell),
  TableCell.extend(cell),
];
