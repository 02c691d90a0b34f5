/** Reads the metadata of a Markdown file, by the conventions of Jekyll, Hugo, Docusaurus and MkDocs. */
import { parse as parseToml } from "smol-toml";
import { parse as parseYaml } from "yaml";

export const MARKDOWN_FILE = /\.(md|mdx|markdown)$/i;
const FRONT_MATTER = /^(---|\+\+\+)[ \t]*\n((?:.*\n)*?)\1[ \t]*(?:\n|$)/;
/** The languages that are recognized in a path. `hr` and other codes are more often ordinary folder names. */
const PATH_LANGUAGE =
  /^(ar|cs|da|de|el|en|es|fa|fi|fr|he|hi|hu|id|it|ja|ko|nb|nl|pl|pt|ro|ru|sv|th|tr|uk|vi|zh)([-_]([a-z]{2}|han[st]))?$/i;
/** The folders in which site generators keep all of their pages. */
const CONTENT_ROOT = /^(_?docs|content)$/;
const ORDER_PREFIX = /^(\d{1,3})[-_. ]+(?=\D)/;

export interface Source {
  path: string;
  /** The path without its language and extension, which the translations of an article share. */
  key: string;
  /** The text from which the article's name derives. */
  slug: string;
  language: string;
  title: string | undefined;
  category: string | undefined;
  position: number | undefined;
  keywords: string[];
  questions: string[];
  isInternal: boolean;
  isDraft: boolean;
  body: string;
}

const strings = (value: unknown) =>
  [value].flat().flatMap((item) => (["string", "number"].includes(typeof item) && String(item).trim()) || []);
/** YAML 1.1, which Jekyll uses, also has `yes` and `no`. */
const isOn = (value: unknown) => /^(true|yes|on|1)$/i.test(String(value));
const isOff = (value: unknown) => /^(false|no|off|0)$/i.test(String(value));

/** Turns a file or folder name into a title. */
export const humanize = (name: string) =>
  name
    .replace(ORDER_PREFIX, "")
    .replace(/[-_]+/g, " ")
    .trim()
    .replace(/^./, (first) => first.toUpperCase());

/** `path` is relative to the imported folder. Throws if the front matter or its language is malformed. */
export function readSource(path: string, content: string, defaultLanguage: string): Source {
  const text = content.replace(/\r\n?/g, "\n").replace(/^\s*\n/, "");
  const [header = "", fence, fields = ""] = FRONT_MATTER.exec(text) ?? [];
  // Importing it as text would ignore `internal: true`.
  if (!header && /^(---|\+\+\+)\s*\n\w+ *[:=]/.test(text)) throw new SyntaxError(`Missing closing ${text.slice(0, 3)}`);
  const meta = (fence === "+++" ? parseToml(fields) : parseYaml(fields, { logLevel: "error" })) ?? {};

  const folders = path.replace(MARKDOWN_FILE, "").split("/");
  const file = (folders.pop() ?? "").split(".");
  const suffix = file.length > 1 && PATH_LANGUAGE.test(file.at(-1) ?? "") ? file.pop() : undefined;
  const language = strings([
    meta.language,
    meta.lang,
    meta.locale,
    suffix,
    folders.find((name) => PATH_LANGUAGE.test(name)),
  ])[0];
  const parents = folders.filter((name) => !PATH_LANGUAGE.test(name) && !CONTENT_ROOT.test(name));
  const stem = file.join(".");
  const name = (/^(_?index|readme)$/i.test(stem) && parents.at(-1)) || stem;
  const position = Number(
    meta.position ??
      meta.sidebar_position ??
      meta.weight ??
      meta.nav_order ??
      meta.order ??
      ORDER_PREFIX.exec(stem)?.[1],
  );
  return {
    path,
    key: [...parents, stem].join("/"),
    slug: strings(meta.slug)[0]?.split("/").findLast(Boolean) ?? name.replace(ORDER_PREFIX, ""),
    language: new Intl.Locale((language ?? defaultLanguage).replace("_", "-")).baseName,
    title: strings(meta.title)[0],
    category: strings(meta.category ?? meta.categories)[0] ?? (parents[0] && humanize(parents[0])),
    position: position >= 0 && position <= 1_000_000 ? Math.round(position) : undefined,
    keywords: [meta.keywords, meta.tags].flatMap(strings).flatMap((list) => strings(list.split(","))),
    questions: strings(meta.questions),
    isInternal: [meta.internal, meta.private].some(isOn) || /^(internal|private)$/i.test(meta.visibility),
    isDraft: [meta.draft, meta.hidden, meta.unlisted].some(isOn) || isOff(meta.published),
    body: typeof meta === "object" ? text.slice(header.length) : text,
  };
}
