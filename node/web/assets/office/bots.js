// For those who write flows and articles: talking to a flow before it is saved, translating an article, and what customers did not find.

import { call, get, of } from "/web/office/api.js";
import { button, buttons, list, panel, plain, quiet, table, tiles } from "/web/office/look.js";
import { language, t } from "/web/office/words.js";
import { element, make, sendOnEnter } from "/web/parts.js";

/** A field and its button, which Enter presses. */
function asking(hint, word, work, more) {
  const field = make("input", { type: "text", placeholder: hint, ariaLabel: hint, title: hint, ...more });
  const go = button(word, () => work(field));
  sendOnEnter(field, () => go.click());
  return buttons(field, go);
}

function trial() {
  const entries = make("ol", { className: "entries", tabIndex: 0, ariaLive: "polite" });
  const [choices, known, closed] = [buttons(), make("div"), make("input", { type: "checkbox" })];
  let flow;
  let last = {};
  const again = () => {
    last = {};
    for (const part of [entries, choices, known]) part.replaceChildren();
  };
  const turn = async (text) => {
    if (!last.flow_state) again();
    const { flow_state, attributes = { language } } = last;
    last = await call("POST", of("/flows/try"), { flow, text, flow_state, attributes, closed: closed.checked });
    const end = last.note ?? { handoff: t("Handed over to people."), end: t("The conversation is closed.") }[last.then];
    entries.append(text && element("li", "entry mine", text), ...last.say.map((said) => element("li", "entry", said)), end ? element("li", "entry event", end) : "");
    entries.scrollTop = entries.scrollHeight;
    choices.replaceChildren(...last.choices.map((choice) => button(choice, () => turn(choice))));
    known.replaceChildren(list(Object.entries(last.attributes).map(([name, value]) => `${name}: ${value}`)));
  };
  const made = panel(t("Try it"), quiet(t("It runs as it is in the form, saved or not. Look-ups are really made.")), entries, choices,
    asking(t("What the customer writes"), t("Send"), (field) => turn(field.value).then(() => (field.value = ""))),
    buttons(button(t("Start again"), again), make("label", { className: "buttons" }, closed, t("Outside business hours"))), known);
  const show = (now) => {
    flow = now;
    again(); // its steps may have other places now
  };
  return Object.assign(made, { id: "trial", show });
}

function search() {
  const found = make("div", { id: "found", role: "status" });
  const find = async ({ value: text }) => {
    const { articles } = await call("POST", of("/articles/search"), { text, language });
    found.replaceChildren(articles.length ? list(articles.map(({ name, title }) => `${title} (${name})`)) : quiet(t("No article fits.")));
  };
  return panel(t("Try it"), asking(t("A customer's question"), t("Search"), find, { id: "question" }), found);
}

async function besideArticle(name) {
  let article;
  const translate = async ({ value: into }) => {
    const from = Object.keys(article.title).find((code) => code !== into && article.title[code] && article.text[code]);
    if (!from) throw new Error(t("Write a title and a text in another language first."));
    // Paragraph by paragraph: an article may be longer than what a model is given at once.
    const whole = async (all) => {
      const parts = [];
      for (const text of all.trim().split(/\n\s*\n/)) parts.push((await call("POST", of("/translations"), { text, target_language: into })).text);
      return parts.join("\n\n");
    };
    const [title, text] = [await whole(article.title[from]), await whole(article.text[from])];
    made.dispatchEvent(new CustomEvent("edit", { detail: { ...article, title: { ...article.title, [into]: title }, text: { ...article.text, [into]: text } } }));
  };
  const votes = name ? tiles(["helped", "did_not_help"], await get("/articles/votes", { article: name })) : "";
  const into = asking(t("Into which language, as a code"), t("Translate"), translate, { value: language === "ja" ? "en" : "ja", size: 5, placeholder: "" });
  const made = make("div", { className: "stack" }, panel(t("Votes and translation"), votes, into), search());
  return Object.assign(made, { show: (now) => (article = now) });
}

/** It reads many conversations: the list of articles does not wait for it. */
function unanswered() {
  const made = Object.assign(panel(t("Questions without an answer")), { id: "unanswered" });
  get("/articles/unanswered").then(
    ({ questions, conversations }) => made.append(quiet(t("Of the last {} conversations.", conversations)), table([plain("text"), plain("times")], questions)),
    ({ message }) => made.append(element("p", "error", message)));
  return made;
}

export const BOT_KINDS = {
  article: {
    title: t("Articles"),
    doc: "administrators/knowledge-base.md",
    first: ["title", "text", "keywords", "internal"],
    fresh: () => ({ title: { [language]: "" }, text: { [language]: "" } }),
    beside: besideArticle,
    below: unanswered,
  },
  flow: { title: t("Flows"), doc: "administrators/bots.md", first: ["steps"], fresh: () => ({ steps: [{ say: { [language]: "" } }] }), beside: trial },
  bot: { title: t("Bots"), doc: "administrators/bots.md", naming: { flow: "flow", secret: "secret" } },
  llm_provider: { title: t("LLM providers"), doc: "administrators/ai.md", naming: { key: "secret" } },
  assistant: { title: t("Assistant"), doc: "administrators/ai.md", naming: { llm_provider: "llm_provider" } },
};
