import type { JSONContent } from "@tiptap/core";
import { expect, test } from "vitest";
import { paragraphs, stagedUrl } from "@/conversation/drafts/document";
import { fillPlaceholders } from "./canned/placeholders";
import { serialize, serializeDocument } from "./serialize";

const doc = (...content: JSONContent[]) => ({ type: "doc", content });

test("unformatted text is sent unchanged", () => {
  const text = "2 * 3 < a_b\n\n# 1";
  expect(serialize({ doc: doc(...paragraphs(text)) })).toEqual({ media_type: "text/plain", text });
  expect(serialize({ doc: doc(...paragraphs(" \n")) })).toBeUndefined();
});

test("formatted text keeps its lines and addresses", () => {
  const bold = { type: "paragraph", content: [{ type: "text", text: "Hi", marks: [{ type: "bold" }] }] };
  const draft = { doc: doc(bold, ...paragraphs("Paula\n\nhttps://a.example/b_c\n")) };
  const before = structuredClone(draft);
  expect(serialize(draft)).toEqual({
    media_type: "text/markdown",
    text: "**Hi**  \nPaula\n\n[https://a.example/b\\_c](https://a.example/b_c)",
  });
  expect(draft).toEqual(before);
});

const run = (text: string, ...marks: string[]) => ({ type: "text", text, marks: marks.map((type) => ({ type })) });
const line = (...content: JSONContent[]) => ({ type: "paragraph", content });

test.each([
  ["これは「**重要**」です", [line(run("これは"), run("「重要」", "bold"), run("です"))]],
  ["**a**  \n\\--  \n\\# 1  \n1\\) b", [line(run("a", "bold")), ...paragraphs("--\n# 1\n1) b")]],
  ["**a** [b\\_c@d.example](mailto:b_c@d.example)", [line(run("a", "bold"), run(" b_c@d.example"))]],
  ["**a** &amp;lt; &lt;b&gt;", [line(run("a", "bold"), run(" &lt; <b>"))]],
])("writes unambiguous Markdown: %j", (text, content) => {
  expect(serialize({ doc: doc(...content) })).toEqual({ media_type: "text/markdown", text });
});

test.each([
  ["a b c", [line(run("a ", "bold"), run("b", "bold", "italic"), run(" c", "italic"))]],
  ["a\n\n    b_c", [line(run("a", "bold")), ...paragraphs("\n    b_c")]],
])("drops formatting that would change the text: %j", (text, content) => {
  expect(serialize({ doc: doc(...content) })).toEqual({ media_type: "text/plain", text });
});

test("only an email embeds images", () => {
  const content = doc(line(run("See "), { type: "image", attrs: { id: "7", name: "lid].png", bytes: 1 } }));
  expect(serializeDocument(content)).toEqual({
    media_type: "text/markdown",
    text: `See ![lid .png](${stagedUrl("7")})`,
  });
  expect(serialize({ doc: content })?.text).toBe("See [lid].png]");
});

test("a sticker does not replace text that was edited", () => {
  const verbatim = { text: "Thanks", sticker: { line: "1/2" } };
  expect(serialize({ doc: doc(...paragraphs("Thanks")), verbatim })?.text).toContain('"line":"1/2"');
  expect(serialize({ doc: doc(...paragraphs("Sorry")), verbatim })?.text).toBe("Sorry");
});

test.each([
  ["Hello {{ customer }}, I am {{agent}}.", "$& Ann", "Hello $& Ann, I am Mia."],
  ["Hello {{ customer }}, I am {{agent}}.", undefined, "Hello, I am Mia."],
  ["Thank you, {{ customer }}!", undefined, "Thank you!"],
  ["Dear {{ customer }},", undefined, "Dear customer,"],
  ["{{ customer }}, it has shipped.", undefined, "It has shipped."],
  ["{{ customer }}様、こんにちは。", undefined, "お客様、こんにちは。"],
])("fills %j for %s", (template, customer, expected) => {
  expect(fillPlaceholders(template, { customer, agent: "Mia" })).toBe(expected);
});

test("an empty list item is left out", () => {
  const item = (...content: JSONContent[]) => ({ type: "listItem", content: [line(...content)] });
  const list = (...content: JSONContent[]) => doc({ type: "bulletList", content });
  expect(serializeDocument(list(item(run("Tea")), item()))).toEqual({ media_type: "text/markdown", text: "- Tea" });
  expect(serializeDocument(list(item()))).toEqual({ media_type: "text/plain", text: "-" });
});
