import { ApiError } from "@/data";
import { changeResources, fetchResourceList, uniqueName } from "@/forms";
import { t } from "@/i18n";
import { uploadImage } from "../images";
import { type Article, findArticle, publishDraft, saveDraft, saveError, UNSAVED } from "../queries";
import { convert, type References } from "./convert";
import { MARKDOWN_FILE, readSource, type Source } from "./source";

const FILE_MAX_BYTES = 4 << 20;
const RATE_LIMIT_PAUSE_MS = 1000;

export interface ImportOptions {
  /** The language of files that do not name one. */
  language: string;
  publish: boolean;
  replace: boolean;
}

/** What became of one file. */
export interface Outcome {
  path: string;
  status: "failed" | "skipped" | "draft" | "published";
  /** The name of its article. */
  name?: string;
  notes: string[];
}

/** Returns the files by their path in the chosen folder, without hidden ones such as `.git`. */
export function byPath(files: Iterable<File>): Map<string, File> {
  const entries = [...files].map(
    (file) => [file.webkitRelativePath.replace(/^[^/]*\//, "") || file.name, file] as const,
  );
  return new Map(entries.filter(([path]) => !/(^|\/)\./.test(path)).sort(([a], [b]) => (a < b ? -1 : 1)));
}

async function withinRateLimit<Result>(request: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "rate_limited")) throw error;
      await new Promise((resolve) => setTimeout(resolve, RATE_LIMIT_PAUSE_MS));
    }
  }
}

const pageOf = (path: string) =>
  path.replace(/\.(md|mdx|markdown|html)$/i, "").replace(/(^|\/)(_?index|readme)?$/i, "");

/** Returns the paths that a link can mean. A site's root is unknown, so its leading folders are dropped one by one. */
function candidates(href: string, from: string): string[] {
  return [from, `${pageOf(from)}/`, ""].flatMap((base) => {
    try {
      const { pathname } = new URL(href, `https://import.invalid/${encodeURI(base)}`);
      const segments = decodeURIComponent(pathname).split("/").filter(Boolean);
      return href.startsWith("/") ? segments.map((_, index) => segments.slice(index).join("/")) : segments.join("/");
    } catch {
      return [];
    }
  });
}

function findImage(files: Map<string, File>, src: string, from: string): Blob {
  const [, type, data] = /^data:(image\/[\w+]+);base64,(.*)/.exec(src) ?? [];
  if (data) return new Blob([Uint8Array.from(atob(data), (char) => char.charCodeAt(0))], { type });
  const paths = URL.canParse(src) ? [] : candidates(src, from);
  const exact = paths.map((path) => files.get(path)).find(Boolean);
  if (exact) return exact;
  // Files that were chosen one by one have no folders.
  const [only, other] = [...files.values()].filter(({ name }) => name === paths[0]?.split("/").at(-1));
  if (!only || other) throw new Error(`no unique image matches ${src}`);
  return only;
}

/** Returns a function that finds a category by its name or title, and creates a missing one. */
async function loadCategories() {
  const known = (await fetchResourceList("article_category")).map(({ name, resource }) => ({
    name,
    title: resource.title,
  }));
  return async (label: string, language: string) => {
    const name = uniqueName(label, []);
    const found = known.find((other) => other.name === name || Object.values(other.title).includes(label));
    if (found) return found.name;
    const title = { [language]: label };
    await withinRateLimit(() =>
      changeResources([{ kind: "article_category", name, resource: { title }, expected_version: 0 }]),
    );
    known.push({ name, title });
    return name;
  };
}

/** Returns the translations of each article by its name, those in `language` first. Reports the other files. */
async function readArticles(files: Map<string, File>, language: string, report: (outcome: Outcome) => void) {
  const sources: Source[] = [];
  for (const [path, file] of files) {
    if (file.type.startsWith("image/")) continue;
    const fail = (note: string) => report({ path, status: "failed", notes: [note] });
    if (!MARKDOWN_FILE.test(path)) report({ path, status: "skipped", notes: [t("knowledge.import.notMarkdown")] });
    else if (file.size > FILE_MAX_BYTES) fail(t("knowledge.tooLong"));
    else {
      let text: string | undefined;
      try {
        text = new TextDecoder("utf-8", { fatal: true }).decode(await file.arrayBuffer());
        sources.push(readSource(path, text, language));
      } catch (error) {
        const detail = (error as Error).message.replace(/:?\n.*/s, "");
        fail(text === undefined ? t("knowledge.import.encoding") : t("knowledge.import.frontMatter", { detail }));
      }
    }
  }
  sources.sort((a, b) => Number(b.language === language) - Number(a.language === language));
  const articles = new Map<string, Source[]>();
  for (const [key, translations] of Map.groupBy(sources, ({ key }) => key)) {
    const name = uniqueName(translations[0]?.slug ?? key, []);
    articles.set(articles.has(name) ? uniqueName(key, [...articles.keys()]) : name, translations);
  }
  return articles;
}

/** Imports one article after another until `signal` aborts. Reports each file that is not an image exactly once. */
export async function importFiles(
  files: Map<string, File>,
  options: ImportOptions,
  signal: AbortSignal,
  report: (outcome: Outcome) => void,
) {
  const categoryName = await loadCategories();
  const articles = await readArticles(files, options.language, report);
  const names = new Map(
    [...articles].flatMap(([name, sources]) =>
      sources.flatMap(({ path, key }) => [path, key].map((page) => [pageOf(page), name] as const)),
    ),
  );
  const referencesOf = ({ path }: Source): References => ({
    article: (href) =>
      candidates(href, path)
        .map((target) => names.get(pageOf(target)))
        .find(Boolean),
    image: (src) => withinRateLimit(() => uploadImage(findImage(files, src, path))),
  });

  async function importArticle(name: string, translations: (Source & Outcome)[]) {
    const existing = signal.aborted ? null : await withinRateLimit(() => findArticle(name));
    if (signal.aborted || (existing && !options.replace)) {
      const notes = [t(existing ? "knowledge.import.exists" : "knowledge.import.stopped")];
      for (const file of translations)
        Object.assign(file, { status: "skipped", name: existing ? name : undefined, notes });
      return;
    }
    const stored = existing ?? UNSAVED;
    const article: Article = structuredClone(stored.article);
    const imported = new Map<string, Source & Outcome>();
    for (const file of translations) {
      const { language, notes, questions } = file;
      const { title, text } = await convert(file, referencesOf(file), (note) => notes.push(note));
      if (!text || imported.has(language)) {
        notes.push(t(text ? "knowledge.import.duplicate" : "knowledge.import.empty"));
        continue;
      }
      if (!imported.size) {
        if (file.category) article.category = await categoryName(file.category, language);
        article.position = file.position ?? article.position;
      }
      imported.set(language, file);
      article.title[language] = title;
      article.text[language] = text;
      article.keywords = [...new Set([...(article.keywords ?? []), ...file.keywords])];
      article.internal ||= file.isInternal;
      if (questions.length) article.questions = { ...article.questions, [language]: questions };
    }
    if (!imported.size) return;
    const saved = await withinRateLimit(() =>
      saveDraft(name, article, { ...stored, base_version: stored.published_version }),
    );
    for (const file of imported.values()) Object.assign(file, { name, status: "draft" });
    // Publishing would also release an author's unfinished work on another translation.
    const hasOtherDraft = stored.draft_version > 0 && Object.keys(article.title).length > imported.size;
    if (!options.publish || hasOtherDraft || translations.some(({ isDraft }) => isDraft)) return;
    await withinRateLimit(() => publishDraft(name, saved));
    for (const file of imported.values()) file.status = "published";
  }

  for (const [name, sources] of articles) {
    const translations = sources.map((source): Source & Outcome => ({ ...source, status: "failed", notes: [] }));
    await importArticle(name, translations).catch((error) => {
      for (const { notes } of translations) notes.push(saveError(error, sources));
    });
    for (const { path, status, name, notes } of translations)
      report({ path, status, name, notes: [...new Set(notes)] });
  }
}
