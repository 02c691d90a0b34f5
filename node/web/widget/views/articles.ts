import { ApiError, type RestClient, type Schemas } from "@kaiwa/sdk";
import { ChevronDown, Search } from "lucide";
import type { Attributes } from "../context";
import { addStyles, h, icon, memo, setChildren } from "../dom";
import { errorText, language, t } from "../i18n";
import { link } from "../links";
import type { Messenger } from "../messenger";
import { report } from "../parts";
import css from "../styles/articles.css?inline";

type Article = Schemas["FeaturedArticle"];

const DEBOUNCE_MS = 400;
/** "Hello" is not a question. */
const GREETING_LENGTH_MAX = 5;
/** A longer question is left out rather than cut, because redaction would miss half a card number. */
const QUESTION_LENGTH_MAX = 300;

/** Searches for `text`. With `reportsFailure`, a search that finds nothing counts in the report of failed searches. */
async function findArticles(http: RestClient, text: string, reportsFailure: boolean): Promise<{ articles: Article[] }> {
  const body = { text, language: language.replace(/-.*/, ""), report_failure: reportsFailure || undefined };
  try {
    return await http.json("POST", "/v1/articles/search", body);
  } catch (error) {
    // During a rolling upgrade, a 1.0 node refuses the field.
    if (reportsFailure && error instanceof ApiError && !error.isTemporary) return findArticles(http, text, false);
    throw error;
  }
}

/** Lists and searches help articles. Below the form that starts a chat, it suggests some for the draft. */
export function articlesView(messenger: Messenger, signal: AbortSignal) {
  addStyles(messenger.root, css);
  const field = h("input", {
    type: "search",
    maxLength: QUESTION_LENGTH_MAX,
    placeholder: t("articles.search"),
    "aria-label": t("articles.search"),
    oninput: update,
  });
  const results = h("div", { "aria-live": "polite" });
  const label = h("label", { className: "search" }, icon(Search), field);
  const element = h("section", { id: "articles", className: "card" }, label, results);
  const heading = h("h3", {}, t("articles.heading"));
  const browse = h("h3", {}, t("articles.browse"));
  const featured = memo(async (http: RestClient) => {
    const path = `/v1/articles/featured?language=${language}`;
    const result = await http.json<Schemas["FeaturedArticles"]>("GET", path).catch(report);
    isEmpty = result?.articles.length === 0;
    all = result?.url ? h("p", {}, link(result.url, t("articles.all"))) : undefined;
    messenger.update();
    return result;
  });
  const questions = () => [messenger.isWriting ? messenger.draft.text.trim() : "", field.value.trim()];
  const question = () => questions().find(Boolean) ?? "";
  // An article stays expanded while the customer types, and gets only one vote.
  const rendered = new Map<string, HTMLElement>();
  const unanswered = new Set<string>();
  let timer: number | undefined;
  /** Whether the workspace has no public article, so that there is nothing to search. */
  let isEmpty = false;
  let all: HTMLElement | undefined;

  function render({ name, title, language: lang }: Article) {
    const voteButton = (helpful: boolean) => {
      const onclick = () => {
        messenger.chat?.http.json("POST", "/v1/articles/votes", { article: name, helpful }).catch(report);
        if (helpful) unanswered.clear();
        else if (question()) unanswered.add(question());
        vote.replaceChildren(t(helpful ? "articles.helpful" : "articles.unhelpful"));
        if (!helpful)
          vote.append(h("button", { className: "chip", onclick: () => messenger.goHome(true) }, t("articles.chat")));
        vote.focus();
      };
      return h("button", { className: "chip", onclick }, t(helpful ? "common.yes" : "common.no"));
    };
    const vote: HTMLElement = h(
      "div",
      { className: "actions muted", tabIndex: -1 },
      t("articles.question"),
      voteButton(true),
      voteButton(false),
    );
    const body = h("div", { className: "article", lang, dir: "auto" });
    async function load() {
      if (body.childElementCount) return;
      const path = `/v1/articles/${encodeURIComponent(name)}/content?language=${lang}`;
      try {
        const [content, { renderArticle }] = await Promise.all([
          messenger.chat?.http.json<Schemas["ArticleContent"]>("GET", path),
          import("./article"),
        ]);
        if (content) body.replaceChildren(...renderArticle(content, messenger.url("/")));
        if (content?.url) body.append(h("p", {}, link(content.url, t("articles.open"))));
      } catch (error) {
        body.replaceChildren(errorText(error));
      }
    }
    return h(
      "details",
      { ontoggle: load },
      h("summary", { lang }, h("span", {}, title), icon(ChevronDown)),
      body,
      vote,
    );
  }

  async function search(text: string) {
    const http = signal.aborted ? undefined : messenger.chat?.http;
    if (http) await featured(http);
    if (isEmpty) return;
    let notice = t("articles.none");
    const request = http && (text ? findArticles(http, text, text === field.value.trim()) : featured(http));
    const result = await request?.catch((error) => {
      notice = errorText(error);
      return report(error);
    });
    if (text !== question()) return;
    const articles = result?.articles ?? [];
    if (result && !articles.length && text.length > GREETING_LENGTH_MAX) unanswered.add(text);
    for (const article of articles) if (!rendered.has(article.name)) rendered.set(article.name, render(article));
    const isUnmatched = !articles.length && Boolean(http && field.value.trim());
    setChildren(
      results,
      articles.length > 0 && (text ? heading : browse),
      isUnmatched && h("p", { className: "muted" }, notice),
      ...articles.map(({ name }) => rendered.get(name)),
      all,
    );
    update();
  }

  const searchSoon = memo((text: string, _chat: unknown) => {
    clearTimeout(timer);
    timer = window.setTimeout(search, text ? DEBOUNCE_MS : 0, text);
  });

  function update(): void {
    label.hidden = Boolean(messenger.isWriting);
    element.hidden = label.hidden && !heading.parentNode;
    searchSoon(question(), messenger.chat);
  }

  return {
    element,
    update,
    isEmpty: () => isEmpty,
    /** Returns the attribute that reports a question that no article has answered. */
    attributes(): Attributes {
      const text = questions().find((one) => unanswered.has(one) && one.length <= QUESTION_LENGTH_MAX);
      return text ? { unanswered: text } : {};
    },
  };
}
