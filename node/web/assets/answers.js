// Articles that fit what a customer is writing, before there is a chat. The widget loads this only where its resource asks for it.

import { element, make, spoken } from "/web/parts.js";

const PAUSE_MS = 400;
const GREETING_MAX = 5; // characters: "Hello" is no question
const QUESTION_MAX = 300; // what an attribute holds. None is cut: masks would not know half a card number
const WORDS = {
  en: { heading: "This may help", asked: "Did this help?", yes: "Yes", no: "No", glad: "Glad to hear it.", sorry: "Sorry. Start the chat, and we will help you." },
  ja: { heading: "こちらが参考になるかもしれません", asked: "解決しましたか？", yes: "はい", no: "いいえ", glad: "お役に立ててよかったです。", sorry: "申し訳ありません。チャットを開始してください。" },
};

export default function offer(talk) {
  const say = spoken(WORDS, [talk.say.code]);
  const field = talk.$("start-text");
  const list = make("div", { id: "articles", hidden: true, "aria-live": "polite" });
  // Below the button, which must not move away under a finger.
  talk.$("start-form").after(list);
  const shown = new Map(); // each stays as it is while they write on, and is voted on once
  let unanswered;
  let timer;

  const item = ({ name, title, text, language }) => {
    const vote = (helpful) => make("button", { type: "button", onclick() {
      talk.api.tell("POST", "/v1/articles/votes", { article: name, helpful });
      unanswered = helpful ? undefined : field.value.trim();
      asked.replaceChildren(helpful ? say.glad : say.sorry);
    } }, helpful ? say.yes : say.no);
    const asked = make("p", { className: "quiet" }, say.asked, " ", vote(true), " ", vote(false));
    const body = element("p", "", text);
    Object.assign(body.style, { whiteSpace: "pre-wrap", marginBlock: ".5rem" });
    return make("details", { className: "offer", lang: language }, element("summary", "", title), body, asked);
  };

  const search = async () => {
    const text = field.value.trim();
    const body = JSON.stringify({ text, language: talk.say.code });
    const answer = text && (await talk.api.ask("/v1/articles/search", { method: "POST", headers: { "content-type": "application/json" }, body }));
    const articles = answer?.ok ? (await answer.json()).articles : [];
    if (text !== field.value.trim()) return;
    unanswered = answer?.ok && !articles.length && text.length > GREETING_MAX ? text : undefined;
    for (const one of articles) if (!shown.has(one.title)) shown.set(one.title, item(one));
    list.replaceChildren(element("strong", "", say.heading), ...articles.map(({ title }) => shown.get(title)));
    list.hidden = !articles.length;
  };
  const soon = () => {
    unanswered = undefined;
    clearTimeout(timer);
    timer = setTimeout(search, PAUSE_MS);
  };
  field.addEventListener("input", soon);
  soon();

  // Only with the start of a chat: the same attributes go into the address at which the widget asks whether anybody is there.
  const { attributes } = talk;
  talk.attributes = () => ({ ...attributes(), ...(talk.starting && unanswered?.length <= QUESTION_MAX ? { unanswered } : {}) });
  talk.$("start-form").addEventListener("submit", search);
}
