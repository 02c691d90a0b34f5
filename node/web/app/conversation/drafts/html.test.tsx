import { renderToStaticMarkup } from "react-dom/server";
import { expect, test } from "vitest";
import { splitLinks } from "@/conversation/links";
import { Markdown } from "@/conversation/transcript/Markdown";
import { toEditorHtml } from "./html";

const html = (text: string) => renderToStaticMarkup(<Markdown text={text} />);

test.each([
  ["See ", "https://a.example/x?y=1", "."],
  ["(", "https://a.example/Tea_(meal)", ")"],
  ["詳細は", "https://a.example/x", "をご覧ください。"],
  ["（", "https://a.example/x", "）。"],
])("the editor and the transcript find the link in %s%s%s", (before, href, after) => {
  expect(splitLinks(before + href + after)).toEqual([{ text: before }, { text: href, href }, { text: after }]);
  for (const render of [html, toEditorHtml]) expect(render(before + href + after)).toContain(`>${href}</a>${after}`);
});
