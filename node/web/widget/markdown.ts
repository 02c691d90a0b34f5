import { Lexer, type MarkedToken, type Token, Tokenizer } from "marked";
import { findLinks, link } from "./links";

const ENTITIES: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', "#39": "'", nbsp: "\u00a0" };

/** Renders a token differently, or returns `undefined` to leave it to the default. */
export type Extension = (
  token: MarkedToken,
  render: (tokens: Token[]) => (Node | string)[],
) => Node | string | undefined;

/** A letter is written as a hexadecimal reference where it touches emphasis that starts or ends with punctuation. */
const decode = (text: string) =>
  text.replace(
    /&(amp|lt|gt|quot|#39|nbsp|#x[\dA-F]{2,5});/g,
    (_, name: string) => ENTITIES[name] ?? String.fromCodePoint(Number(`0${name.slice(1)}`)),
  );

/** Ends a bare URL where plain text would, instead of at the next space. */
class MessageTokenizer extends Tokenizer {
  override url(source: string) {
    const token = super.url(source);
    const [before, found] = token ? findLinks(token.raw) : [];
    return !before && typeof found === "object" ? super.url(found.text) : token;
  }
}

function toNode(generic: Token, extension?: Extension): Node | string {
  const token = generic as MarkedToken;
  const render = (tokens: Token[]) => tokens.map((child) => toNode(child, extension));
  function element<Name extends keyof HTMLElementTagNameMap>(name: Name, content: string | Token[]) {
    const created = document.createElement(name);
    created.append(...(typeof content === "string" ? [content] : render(content)));
    return created;
  }
  const custom = extension?.(token, render);
  if (custom !== undefined) return custom;
  switch (token.type) {
    case "paragraph":
    case "heading":
      return element("p", token.tokens);
    case "strong":
    case "em":
    case "del":
    case "blockquote":
      return element(token.type, token.tokens);
    case "list":
      if (!token.ordered) return element("ul", token.items);
      return Object.assign(element("ol", token.items), { start: token.start });
    case "list_item":
      return element("li", token.tokens);
    case "code":
      return element("pre", token.text);
    case "codespan":
      return element("code", token.text);
    case "link":
      return link(token.href, ...render(token.tokens));
    case "text":
      if (token.tokens) return element("span", token.tokens);
      return decode(token.text);
    case "escape":
      return token.text;
    case "br":
      return "\n";
    case "space":
      return "";
    default:
      return token.raw;
  }
}

/** Renders Markdown. By default, HTML and images stay text. */
export const renderMarkdown = (source: string, extension?: Extension) =>
  Lexer.lex(source, { gfm: true, tokenizer: new MessageTokenizer() }).map((token) => toNode(token, extension));
