import type { Schemas } from "@kaiwa/sdk";
import type { Tokens } from "marked";
import { h } from "../dom";
import { link } from "../links";
import { type Extension, renderMarkdown } from "../markdown";

function resolve(href: string, base: string | null | undefined): string {
  try {
    return new URL(href, base ?? undefined).href;
  } catch {
    return "";
  }
}

/** Builds an article from its Markdown, because the host's policy may forbid markup strings. `server` has its images. */
export function renderArticle({ markdown, url }: Schemas["ArticleContent"], server: string) {
  const extension: Extension = (token, render) => {
    const row = (tag: "th" | "td", cells: Tokens.TableCell[]) =>
      h("tr", {}, ...cells.map(({ tokens }) => h(tag, {}, ...render(tokens))));
    switch (token.type) {
      case "heading":
        return h("h4", {}, ...render(token.tokens));
      case "hr":
        return h("hr");
      case "def":
        return "";
      case "html":
        return /^<br ?\/?>$/.test(token.raw) ? h("br") : undefined;
      case "link":
        return link(resolve(token.href, url), ...render(token.tokens));
      case "image":
        return h("img", { referrerPolicy: "no-referrer", src: resolve(token.href, server), alt: token.text });
      case "table":
        return h("table", { tabIndex: 0 }, row("th", token.header), ...token.rows.map((cells) => row("td", cells)));
      default:
        return undefined;
    }
  };
  return renderMarkdown(markdown, extension);
}
