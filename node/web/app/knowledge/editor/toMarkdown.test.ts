import { getSchema, type JSONContent } from "@tiptap/core";
import { expect, test } from "vitest";
import { extensions } from "./schema";
import { toMarkdown } from "./toMarkdown";

const schema = getSchema(extensions);
const node = (type: string, ...content: JSONContent[]) => ({ type, content });
const text = (text: string, ...marks: string[]) => ({ type: "text", text, marks: marks.map((type) => ({ type })) });
const line = (...content: JSONContent[]) => node("paragraph", ...content);

test.each([
  [line(text("1. *not* a list "), node("hardBreak")), "1\\. \\*not\\* a list"],
  [line(text("30 days ", "bold"), text("only")), "**30 days** only"],
  [line(text("a", "bold"), text("b", "bold", "code")), "**a`b`**"],
  [line({ type: "image", attrs: { src: "/a (1).png", alt: "[x]" } }), "![\\[x\\]](</a (1).png>)"],
  [node("codeBlock", text("```")), "````\n```\n````"],
  [node("table", node("tableRow", node("tableHeader", line(text("a|b")), line(text("c"))))), "| a\\|b<br>c |\n| - |"],
])("document %# keeps its meaning in Markdown", (block, markdown) => {
  expect(toMarkdown(schema.nodeFromJSON(node("doc", block)))).toBe(markdown);
});
