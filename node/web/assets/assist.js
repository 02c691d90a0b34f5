// Help for agents: articles and a suggested reply beside the conversation, and translation both ways. Nothing of it is sent by itself.

import { element, make, spoken } from "/web/parts.js";
import { plain } from "/web/rich.js";

const WORDS = {
  en: {
    articles: "Articles", find: "Find an article", suggest: "Suggest a reply", insert: "Insert", internal: "for staff only", none: "No article fits.",
    working: "One moment…", worded: (model) => `Worded by ${model} from these articles. Check it before you send it.`, taken: "From the first of these articles.",
    translate: "Translate", original: "Original", untranslated: "Not translated",
  },
  ja: {
    articles: "記事", find: "記事を検索", suggest: "返信案を作成", insert: "挿入", internal: "社内用", none: "該当する記事はありません。",
    working: "お待ちください…", worded: (model) => `${model} が以下の記事から作成しました。送信前に確認してください。`, taken: "以下の最初の記事から引用しました。",
    translate: "翻訳", original: "原文", untranslated: "翻訳できませんでした",
  },
};
/** Of a long conversation, the last so many messages are translated: each costs a call. */
const TRANSLATED_MAX = 20;

export class Assist {
  /** `on`: { api(), settings() of the tenant's assistant, changed(), failed(why) }. */
  constructor(say, composer, on) {
    Object.assign(this, { composer, on, say: { ...say, ...spoken(WORDS, [say.code]) } });
    this.translations = new WeakMap(); // entry → { text?, why? }
    this.line = Promise.resolve(); // one translation after the other
    this.button = make("button", { id: "translate", type: "button", hidden: true, onclick: () => this.translateDraft() }, this.say.translate);
    composer.form.querySelector("#note").before(this.button);
    this.state = make("p", { className: "quiet", role: "status" });
    this.list = make("ul", { className: "history" });
    this.field = make("input", { type: "search", placeholder: this.say.find, ariaLabel: this.say.find, required: true, maxLength: 200 });
    const onsubmit = (event) => {
      event.preventDefault();
      this.look("/v1/articles/search", { text: this.field.value, language: say.code });
    };
    this.pane = make("section", { id: "assist", className: "system", hidden: true },
      element("h3", "", this.say.articles), make("button", { type: "button", onclick: () => this.suggest() }, this.say.suggest),
      make("form", { onsubmit }, this.field), this.state, this.list);
  }

  /** The answer, or `{ detail }`. */
  async ask(path, said) {
    const answer = await this.on.api().ask(path, said && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(said) });
    return (await answer?.json().catch(() => null)) ?? { detail: this.say.no_connection };
  }

  async learn() {
    const { resources } = await this.ask("/v1/resources/article?limit=1");
    if (resources) this.pane.hidden = !resources.length;
    this.on.changed();
  }

  /** The conversation that is in front. */
  show(conversation, { attributes = {} }, entries) {
    this.language = attributes["staff.language"] ?? attributes["token.language"] ?? attributes.language;
    this.button.hidden = !this.on.settings()?.translation || !this.language || String(this.language).split("-")[0] === this.say.code;
    if (conversation !== this.conversation) {
      this.field.value = this.state.textContent = "";
      this.list.replaceChildren();
    }
    this.conversation = conversation;
    const messages = entries.slice(-100).filter(({ content }) => content.kind === "message");
    // Also what a bot or a colleague has told the customer.
    if (!this.button.hidden) messages.slice(-TRANSLATED_MAX).reverse().forEach((entry) => this.translate(entry));
    const which = `${conversation} ${messages.findLast(({ content }) => content.author.role === "customer")?.seq}`;
    if (this.pane.hidden || this.field.value || which === this.which) return;
    this.which = which;
    this.look(`/v1/conversations/${conversation}/suggestion?articles_only=true`);
  }

  /** Shows the articles of an answer, unless something else has been asked or chosen since. */
  async look(path, said) {
    const { conversation } = this;
    const asking = (this.asking = this.ask(path, said));
    const answer = await asking;
    if (asking !== this.asking || conversation !== this.conversation) return {};
    const articles = answer.articles ?? answer.sources ?? [];
    this.state.textContent = answer.detail ?? (articles.length ? "" : this.say.none);
    this.list.replaceChildren(...articles.map(({ title, text, internal }) => make("li", {}, make("details", {},
      element("summary", "", internal ? `${title} (${this.say.internal})` : title), element("p", "", text),
      ...(internal ? [] : [make("button", { type: "button", onclick: () => this.composer.add(text) }, this.say.insert)])))));
    return answer;
  }

  async suggest() {
    this.state.textContent = this.say.working;
    const { text, model, error } = await this.look(`/v1/conversations/${this.conversation}/suggestion`);
    if (!text) return;
    this.state.textContent = model ? this.say.worded(model) : `${this.say.taken} ${error ?? ""}`;
    this.composer.add(text);
  }

  translate(entry) {
    if (this.translations.has(entry) || originalOf(entry.content.body)) return;
    this.translations.set(entry, {});
    this.line = this.line.then(async () => {
      const said = plain(entry.content.body);
      const { text, detail } = await this.ask("/v1/translations", { text: said, target_language: this.say.code });
      this.translations.set(entry, { text: text !== said && text, why: detail });
      this.on.changed();
    });
  }

  async translateDraft() {
    const { composer, conversation } = this;
    const original = composer.field.value.trim();
    if (!original) return;
    this.button.disabled = true;
    const { text, detail } = await this.ask("/v1/translations", { text: original, target_language: this.language });
    this.button.disabled = false;
    this.on.failed(detail ?? "");
    if (!text || conversation !== this.conversation || composer.field.value.trim() !== original) return;
    composer.field.value = text;
    composer.extras = { place: composer.extras.place, original, standsFor: text };
    composer.field.focus();
  }

  key(entry) {
    return JSON.stringify(this.translations.get(entry));
  }

  /** An entry as `shown(entry)` makes it, translated, with its original one click away. */
  make(entry, shown) {
    const { text, why } = this.translations.get(entry) ?? {};
    const { body } = entry.content;
    const item = shown(text ? { ...entry, content: { ...entry.content, body: { text } } } : entry);
    const more = why ?? (text ? plain(body) : originalOf(body));
    if (more) item.lastChild.before(make("details", {}, element("summary", "", why ? this.say.untranslated : this.say.original), String(more)));
    return item;
  }
}

function originalOf(body) {
  try {
    const original = body?.media_type?.endsWith("+json") && JSON.parse(body.text).original;
    return typeof original === "string" && original;
  } catch {
    return undefined;
  }
}
