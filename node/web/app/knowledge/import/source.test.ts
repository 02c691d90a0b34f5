import { expect, test } from "vitest";
import { readSource } from "./source";

test.each([
  [
    "02-my-orders/03-returns.pt_br.md",
    "Text",
    { slug: "returns", language: "pt-BR", category: "My orders", position: 3 },
  ],
  ["content/ja/hr/index.md", "---\n---\nText", { key: "hr/index", slug: "hr", language: "ja", body: "Text" }],
  [
    "a.md",
    "---\r\ntitle: 404\r\ntags: a, b\r\ninternal: yes\r\n---\r\n",
    { title: "404", keywords: ["a", "b"], isInternal: true },
  ],
  ["a.md", '+++\nslug = "/x/y/"\ndraft = true\n+++\n', { slug: "y", isDraft: true, language: "en" }],
  ["a.md", "---\nBetween rules\n---\n", { body: "---\nBetween rules\n---\n" }],
])("reads the metadata of %s (%#)", (path, content, expected) => {
  expect(readSource(path, content, "en")).toMatchObject(expected);
});

test.each(["---\ninternal: true\n\nText", "---\ntitle: a: b\n---\n"])(
  "rejects malformed front matter (%#)",
  (content) => {
    expect(() => readSource("a.md", content, "en")).toThrow();
  },
);
