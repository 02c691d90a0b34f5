import { Lexer, type MarkedToken, type Token, Tokenizer } from "marked";
import { type ComponentType, createContext, createElement, Fragment, type ReactNode, use } from "react";
import { bareUrl } from "../bareUrl";
import { safeUrl, splitLinks } from "../links";
import styles from "./Markdown.module.css";

const ENTITIES: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', "#39": "'", nbsp: "\u00a0" };
const decode = (text: string) =>
  text.replace(
    /&(amp|lt|gt|quot|#39|nbsp|#x[\dA-F]{2,5});/g,
    (_, name: string) => ENTITIES[name] ?? String.fromCodePoint(Number(`0${name.slice(1)}`)),
  );

/** Renders a list that is never reordered, and so needs no keys. */
export const sequence = (nodes: ReactNode[]) => createElement(Fragment, null, ...nodes);

export interface ReferenceProps {
  number: string;
  /** The fragment that names a message, such as `#message-4`. */
  hash?: string;
  /** The author's own label. */
  children?: ReactNode;
}

/** Renders references to conversations. Only notes have one, because a customer's `#1042` is usually an order. */
export const Reference = createContext<ComponentType<ReferenceProps> | undefined>(undefined);

const NUMBER = /(?<![\w#&/])#([1-9]\d{0,8})(?!\w)/;
const CONVERSATION_URL = /^\/(?:conversations|inbox\/[^/]+)\/(\d+)$/;

function WithReferences({ text }: { text: string }) {
  const Link = use(Reference);
  if (!Link) return text;
  const link = (number: string) => <Link number={number} />;
  return sequence(text.split(NUMBER).map((run, index) => (index % 2 ? link(run) : run)));
}

/** A link in a message. `isBare` means that its text is its address. */
function TextLink({ href, isBare, children }: { href: string; isBare: boolean; children: ReactNode }) {
  const Link = use(Reference);
  const label = <Reference value={undefined}>{children}</Reference>;
  const url = Link && URL.canParse(href) ? new URL(href) : undefined;
  const number = url && url.origin === location.origin && CONVERSATION_URL.exec(url.pathname)?.[1];
  if (!Link || !number) return <ExternalLink href={href}>{label}</ExternalLink>;
  return (
    <Link number={number} hash={url?.hash}>
      {isBare ? undefined : label}
    </Link>
  );
}

/** A link that opens in a new tab. Renders only its children if the address is unsafe. */
export function ExternalLink({ href, children }: { href?: string; children: ReactNode }) {
  const url = safeUrl(href);
  if (!url) return children;
  return (
    <a href={url} title={url} target="_blank" rel="noopener noreferrer">
      {children}
    </a>
  );
}

/** The URLs of an email's inline images by their `cid:` URL. */
export const InlineImages = createContext<ReadonlyMap<string, string>>(new Map());

function Image({ href, text }: { href: string; text: string }) {
  const url = use(InlineImages).get(href);
  // Loading a remote image would tell its sender when and where the message was read.
  return url ? <img src={url} alt={text} /> : <ExternalLink href={href}>{text || href}</ExternalLink>;
}

function highlight(text: string, mentions: string[]): ReactNode {
  const literals = ["[redacted]", ...mentions.map((name) => `@${name}`)].sort((a, b) => b.length - a.length);
  const pattern = new RegExp(
    `(${literals.map((literal) => literal.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")).join("|")})`,
  );
  const mark = (run: string) => <span className={run.startsWith("@") ? styles.mention : styles.redacted}>{run}</span>;
  const plain = (run: string) => <WithReferences text={run} />;
  return sequence(text.split(pattern).map((run, index) => (index % 2 ? mark(run) : plain(run))));
}

function renderTokens(tokens: Token[], mentions: string[]): ReactNode {
  // Without lexer extensions, all tokens are built-in ones.
  return sequence(tokens.map((token) => renderToken(token as MarkedToken, mentions)));
}

function renderToken(token: MarkedToken, mentions: string[]): ReactNode {
  const children = "tokens" in token && token.tokens ? renderTokens(token.tokens, mentions) : undefined;
  switch (token.type) {
    case "space":
      return null;
    case "text":
      return children ?? highlight(decode(token.text), mentions);
    case "escape":
      return token.text;
    case "paragraph":
      return <p>{children}</p>;
    case "heading":
      return (
        <p>
          <strong>{children}</strong>
        </p>
      );
    case "strong":
    case "em":
    case "del":
    case "blockquote":
    case "br":
    case "hr":
      return createElement(token.type, null, children);
    case "codespan":
      return <code>{token.text}</code>;
    case "code":
      return <pre>{token.text}</pre>;
    case "table":
      return <pre>{token.raw}</pre>;
    case "list":
      return token.ordered ? (
        <ol start={Number(token.start)}>{renderTokens(token.items, mentions)}</ol>
      ) : (
        <ul>{renderTokens(token.items, mentions)}</ul>
      );
    case "list_item":
      return <li>{children}</li>;
    case "link":
      return (
        <TextLink href={token.href} isBare={token.text === token.href}>
          {children}
        </TextLink>
      );
    case "image":
      return <Image href={token.href} text={token.text} />;
    default:
      return token.raw;
  }
}

function textOf(token: MarkedToken): string {
  const children = token.type === "list" ? token.items : "tokens" in token ? token.tokens : undefined;
  if (!children) return "text" in token ? decode(token.text) : " ";
  return children.map((child) => textOf(child as MarkedToken)).join(token.type === "list" ? " " : "");
}

/** Returns the words of Markdown, for a preview of one line. */
export const withoutMarkup = (markdown: string): string =>
  Lexer.lex(markdown, { gfm: true, breaks: true })
    .map((token) => textOf(token as MarkedToken))
    .join(" ");

interface TextProps {
  text: string;
  /** Names to highlight where they follow an `@`. */
  mentions?: string[];
}

/** Untrusted Markdown. Embedded HTML is shown as text. */
export function Markdown({ text, mentions = [] }: TextProps) {
  const tokenizer = Object.assign(new Tokenizer(), { url: bareUrl });
  return (
    <div className={styles.prose} dir="auto">
      {renderTokens(Lexer.lex(text, { gfm: true, breaks: true, tokenizer }), mentions)}
    </div>
  );
}

/** Plain text with its line breaks, and with web addresses as links. */
export function PlainText({ text, mentions = [] }: TextProps) {
  const render = (run: { text: string; href?: string }) =>
    run.href ? (
      <TextLink href={run.href} isBare>
        {highlight(run.text, mentions)}
      </TextLink>
    ) : (
      highlight(run.text, mentions)
    );
  return (
    <div className={styles.prose} dir="auto">
      {sequence(splitLinks(text).map(render))}
    </div>
  );
}
