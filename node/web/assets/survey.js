// A survey: in a chat that has ended, and on the page `/survey`, to which a later message links.

import { make, spoken } from "/web/parts.js";
import { own } from "/web/words.js";

const WORDS = {
  en: {
    title: "How was it?",
    satisfaction: "How satisfied are you?",
    satisfaction_ends: "1: not at all · 5: very",
    nps: "How likely are you to recommend us?",
    nps_ends: "0: not at all · 10: very likely",
    text: "Is there anything you would like to tell us?",
    send: "Send answers",
    confirm: "Your rating is selected. Choose “Send answers” to submit it.",
    nothing: "Please answer at least one question.",
    thanks: "Thank you for your answers.",
    over: "This survey is over, or its link is not whole.",
    no_connection: "There is no connection. Please try again.",
  },
  ja: {
    title: "いかがでしたか？",
    satisfaction: "ご満足いただけましたか？",
    satisfaction_ends: "1：不満 · 5：とても満足",
    nps: "当社をどの程度おすすめしたいと思いますか？",
    nps_ends: "0：まったく思わない · 10：強く思う",
    text: "ご意見がありましたらお聞かせください。",
    send: "回答を送信",
    confirm: "評価を選択しました。「回答を送信」を押すと完了します。",
    nothing: "少なくとも1つの質問にご回答ください。",
    thanks: "ご回答ありがとうございました。",
    over: "このアンケートは終了したか、リンクが正しくありません。",
    no_connection: "接続できません。もう一度お試しください。",
  },
};

// Not in the style sheet that every visitor loads.
const STYLE = new CSSStyleSheet();
STYLE.replaceSync(`
  .closed:has(#survey) { max-height: 75%; overflow-y: auto; }
  #survey { display: grid; gap: .75rem; flex-basis: 100%; min-width: 0; }
  #survey fieldset { border: 0; margin: 0; padding: 0; display: flex; flex-wrap: wrap; gap: .25rem 0; }
  #survey :is(legend, label) { padding: 0; font-size: 1em; color: inherit; }
  #survey fieldset label { flex: 1 0 auto; justify-items: center; gap: 0; padding-block: .25rem; cursor: pointer; }
  #survey input { width: 1.2rem; height: 1.2rem; margin: 0; accent-color: var(--accent); }
  #survey .quiet { flex-basis: 100%; }`);

const SCALES = { satisfaction: [1, 2, 3, 4, 5], nps: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10] };

function asked({ label, type = "text", choices = [] }, name, say) {
  const [text, among] = [own(label, say.code, say[type]), SCALES[type] ?? choices];
  if (!among.length) return make("label", {}, text, make("textarea", { name, rows: 2, maxLength: 600 }));
  return make("fieldset", {}, make("legend", {}, text),
    ...among.map((value) => make("label", {}, make("input", { type: "radio", name, value }), String(value))),
    make("p", { className: "quiet" }, say[`${type}_ends`] ?? ""));
}

/** The form, for a document or a shadow root. `send(answers)` gives what is wrong, or nothing. */
export function surveyForm(root, questions, language, send) {
  const say = spoken(WORDS, [language]);
  if (!root.adoptedStyleSheets.includes(STYLE)) root.adoptedStyleSheets = [...root.adoptedStyleSheets, STYLE];
  const wrong = make("p", { className: "error", role: "alert" });
  const form = make("form", { id: "survey" }, ...questions.map((one, at) => asked(one, `q${at}`, say)), wrong, make("button", { className: "primary" }, say.send));
  form.onsubmit = async (event) => {
    event.preventDefault();
    const given = new FormData(form);
    const answers = questions.flatMap(({ name, type }, at) => {
      const value = given.get(`q${at}`);
      return value?.trim() ? [[name, SCALES[type] ? Number(value) : value]] : [];
    });
    wrong.textContent = answers.length ? ((await send(Object.fromEntries(answers))) ?? "") : say.nothing;
    if (!wrong.textContent) form.replaceChildren(make("p", { role: "status" }, say.thanks));
  };
  return form;
}

/** Asks in a chat, if there is anything to ask. */
export async function after(talk, conversation) {
  const found = await talk.api.ask(`/v1/conversations/${conversation}/survey`);
  const { survey } = found?.ok ? await found.json() : {};
  if (!survey || survey.answered || talk.ended !== conversation || talk.$("survey")) return;
  const send = (answers) => talk.api.tell("POST", `/v1/surveys/${survey.token}`, { answers });
  talk.$("thanks").after(surveyForm(talk.root.getRootNode(), survey.questions, talk.say.code, send));
}

/** Opening the link answers nothing: scanners of mail open links, too. */
async function byLink(page) {
  const say = spoken(WORDS, navigator.languages);
  [document.documentElement.lang, document.title] = [say.code, say.title];
  const [token, rating] = location.hash.slice(1).split("&rating=");
  const ask = (more) => fetch(`/v1/surveys/${encodeURIComponent(token)}`, more).catch(() => null);
  const why = (answer) => (answer?.status === 404 ? say.over : say.no_connection);
  const send = async (answers) => {
    const sent = await ask({ method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ answers }) });
    return sent?.ok ? undefined : why(sent);
  };
  const found = await ask();
  const survey = found?.ok && (await found.json());
  const isOpen = survey && !survey.answered;
  page.append(make("h1", {}, say.title), isOpen ? surveyForm(document, survey.questions, say.code, send) : make("p", {}, survey ? say.thanks : why(found)));
  if (!isOpen) return;
  // A rating link in an email preselects the answer to the first rating question.
  const name = `q${survey.questions.findIndex(({ type }) => SCALES[type])}`;
  const chosen = [...document.getElementsByName(name)].find(({ value }) => value === rating);
  if (!chosen) return;
  chosen.checked = true;
  page.querySelector("form").prepend(make("p", {}, say.confirm));
}

const page = document.getElementById("kaiwa-survey");
if (page) byLink(page);
