import { renderToStaticMarkup } from "react-dom/server";
import { expect, test } from "vitest";
import { parseBody, RICH } from "@/data/body";
import { Markdown } from "./Markdown";

const html = (text: string) => renderToStaticMarkup(<Markdown text={text} />);

test("renders formatting, lists and links", () => {
  expect(html("**a** &amp; \\*b\n\n- c")).toContain("<p><strong>a</strong> &amp; *b</p><ul><li>c</li></ul>");
  expect(html("[shop](https://shop.example/)")).toContain('href="https://shop.example/"');
});

test.each([
  "<script>alert(1)</script>",
  "a <img src=x onerror=alert(1)>",
  "[a](javascript:alert(1))",
  "[a](JaVaScRiPt&#58;alert(1))",
  "[a](/v1/logout)",
  "![a](data:text/html,x)",
])("renders nothing active for %s", (text) => {
  expect(html(text)).not.toMatch(/<(script|img|a)\b/);
});

test("ends only bare URLs at Japanese text", () => {
  expect(html("www.a.exampleかhttps://b.exampleへ")).toMatch(
    />www\.a\.example<\/a>か<a .*>https:\/\/b\.example<\/a>へ/,
  );
  expect(html("<https://a.example/茶>")).toContain('href="https://a.example/%E8%8C%B6"');
});

test("tolerates malformed rich messages", () => {
  for (const text of ["{", "null"]) expect(parseBody({ text, media_type: RICH })).toEqual({ text });
  const text = JSON.stringify({ text: {}, choices: [{}, "Yes"], cards: [null], form: 1 });
  expect(parseBody({ text, media_type: RICH })).toMatchObject({ text: "", choices: ["Yes"], isInteractive: false });
});
