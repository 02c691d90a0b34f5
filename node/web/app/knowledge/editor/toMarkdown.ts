/** Serializes through mdast, because Tiptap's serializer does not escape image descriptions or markers such as `1.`. */
import type { Mark, Node } from "@tiptap/pm/model";
import { TableMap } from "@tiptap/pm/tables";
import type { BlockContent, PhrasingContent, TableRow } from "mdast";
import { gfmStrikethroughToMarkdown } from "mdast-util-gfm-strikethrough";
import { gfmTableToMarkdown } from "mdast-util-gfm-table";
import { type Options, toMarkdown as serialize } from "mdast-util-to-markdown";

const OPTIONS: Options = {
  bullet: "-",
  extensions: [gfmStrikethroughToMarkdown(), gfmTableToMarkdown({ tablePipeAlign: false })],
};
const STYLES = { bold: "strong", italic: "emphasis", strike: "delete" } as const;
const CELL_BREAK: PhrasingContent = { type: "html", value: "<br>" };

/** A piece of a line, with its marks from the outside in. */
interface Run {
  content: PhrasingContent;
  marks: readonly Mark[];
}

function toRuns(node: Node, lineBreak: PhrasingContent): Run[] {
  const marks = node.marks.filter(({ type }) => type.name !== "code");
  if (node.type.name === "image")
    return [{ content: { type: "image", url: node.attrs.src, alt: node.attrs.alt }, marks }];
  if (!node.text) return [{ content: lineBreak, marks: [] }];
  if (marks.length < node.marks.length) return [{ content: { type: "inlineCode", value: node.text }, marks }];
  if (!marks.length) return [{ content: { type: "text", value: node.text }, marks }];
  // Emphasis cannot start or end with a space.
  const links = marks.filter(({ type }) => type.name === "link");
  const parts = node.text.split(/(^\s+|\s+$)/).filter(Boolean);
  return parts.map((value) => ({ content: { type: "text", value }, marks: value.trim() ? marks : links }));
}

/** Wraps consecutive runs that share their outer mark in one element. */
function nest(runs: Run[]): PhrasingContent[] {
  const groups: { mark: Mark | undefined; runs: Run[] }[] = [];
  for (const { content, marks } of runs) {
    const last = groups.at(-1);
    if (last?.mark?.isInSet(marks)) last.runs.push({ content, marks: last.mark.removeFromSet(marks) });
    else groups.push({ mark: marks[0], runs: [{ content, marks: marks.slice(1) }] });
  }
  return groups.flatMap(({ mark, runs }): PhrasingContent[] => {
    if (!mark) return runs.map(({ content }) => content);
    const children = nest(runs);
    if (mark.type.name === "link") return [{ type: "link", url: mark.attrs.href, children }];
    return [{ type: STYLES[mark.type.name as keyof typeof STYLES], children }];
  });
}

function inline(parent: Node, lineBreak: PhrasingContent = { type: "break" }): PhrasingContent[] {
  const runs = parent.children.flatMap((child) => toRuns(child, lineBreak));
  // A trailing space would be written as `&#x20;`, and a trailing break as a visible backslash.
  for (let last = runs.at(-1)?.content; last; last = runs.at(-1)?.content) {
    if (last.type === "text") last.value = last.value.trimEnd();
    if (last.type === "text" ? last.value : last !== lineBreak) break;
    runs.pop();
  }
  return nest(runs);
}

/** Markdown has no merged cells, so one is repeated in each place that it covers. */
function rows(table: Node): TableRow[] {
  const { map, width } = TableMap.get(table);
  return table.children.map((_, row) => ({
    type: "tableRow",
    children: map.slice(row * width, (row + 1) * width).map((position) => {
      const lines = (position && table.nodeAt(position)?.children) || [];
      return {
        type: "tableCell",
        children: lines.flatMap((line) => [CELL_BREAK, ...inline(line, CELL_BREAK)]).slice(1),
      };
    }),
  }));
}

function block(node: Node): BlockContent[] {
  const { name } = node.type;
  switch (name) {
    case "blockquote":
      return [{ type: "blockquote", children: node.children.flatMap(block) }];
    case "bulletList":
    case "orderedList": {
      const children = node.children.map((item) => {
        const children = item.children.flatMap(block);
        return { type: "listItem" as const, spread: children.slice(1).some(({ type }) => type !== "list"), children };
      });
      return [{ type: "list", ordered: name === "orderedList", start: node.attrs.start, spread: false, children }];
    }
    case "codeBlock":
      return [{ type: "code", lang: node.attrs.language, value: node.textContent }];
    case "horizontalRule":
      return [{ type: "thematicBreak" }];
    case "table":
      return [{ type: "table", children: rows(node) }];
    default: {
      const children = inline(node);
      if (!children.length) return [];
      return [
        name === "heading" ? { type: "heading", depth: node.attrs.level, children } : { type: "paragraph", children },
      ];
    }
  }
}

/** Nodes are immutable, so a keystroke in a long article serializes only its own block. */
const serialized = new WeakMap<Node, string>();

export function toMarkdown(doc: Node): string {
  const blocks = doc.children.map((node) => {
    const text = serialized.get(node) ?? serialize({ type: "root", children: block(node) }, OPTIONS).trimEnd();
    serialized.set(node, text);
    return text;
  });
  return blocks.filter(Boolean).join("\n\n");
}
