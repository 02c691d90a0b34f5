import type { Schemas } from "@kaiwa/sdk";
import { addStyles, form, h, setText } from "../dom";
import { errorText, labelOf, localized, t } from "../i18n";
import css from "./survey.css?inline";

type Survey = Pick<Schemas["SurveyPrompt"], "questions" | "translations">;
type Question = Schemas["SurveyQuestion"];
export type Answers = Record<string, string | number>;

const SCALES = { satisfaction: [1, 2, 3, 4, 5], nps: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10] };
const scaleOf = ({ type }: Question) => (type === "satisfaction" || type === "nps" ? type : undefined);

/** Explains why a survey could not be loaded or sent. */
export const surveyError = (error: unknown) =>
  (error as { status?: number }).status === 404 ? t("survey.expired") : errorText(error);

function renderQuestion(question: Question, name: string, translations: Survey["translations"]): HTMLElement {
  const scale = scaleOf(question);
  const label = localized(question.label) ?? t(`survey.${scale ?? "text"}`);
  const values = scale ? SCALES[scale].map(String) : (question.choices ?? []);
  if (!values.length)
    return h("label", { className: "field" }, h("span", {}, label), h("textarea", { name, rows: 2, maxLength: 600 }));
  const choices = values.map((value) =>
    h("label", {}, h("input", { type: "radio", name, value }), scale ? value : labelOf(value, translations)),
  );
  return h(
    "fieldset",
    {},
    h("legend", {}, label),
    h("div", { className: "survey-choices", "data-scale": scale }, ...choices),
    scale &&
      h("p", { className: "muted" }, h("span", {}, t(`survey.${scale}Low`)), h("span", {}, t(`survey.${scale}High`))),
  );
}

/**
 * Renders a survey. If `send` rejects, the form shows why and keeps the answers.
 * `rating` preselects the answer to the first rating question.
 */
export function surveyForm(
  root: DocumentOrShadowRoot,
  { questions, translations }: Survey,
  send: (answers: Answers) => unknown,
  rating?: string,
): HTMLElement {
  addStyles(root, css);
  const error = h("p", { className: "error", role: "alert" });
  const fields = questions.map((question, index) => renderQuestion(question, `q${index}`, translations));
  const element = form(
    { id: "survey", className: "stack survey" },
    submit,
    ...fields,
    error,
    h("button", { className: "button primary" }, t("survey.submit")),
  );
  element.oninput = () => setText(error);
  let isSending = false;

  async function submit() {
    const given = new FormData(element);
    const answers = questions.flatMap((question, index) => {
      const value = String(given.get(`q${index}`) ?? "");
      return value.trim() ? [[question.name, scaleOf(question) ? Number(value) : value] as const] : [];
    });
    setText(error, answers.length ? "" : t("survey.empty"));
    if (!answers.length || isSending) return;
    isSending = true;
    try {
      await send(Object.fromEntries(answers));
      const thanks = h("p", { role: "status", tabIndex: -1 }, t("survey.thanks"));
      element.replaceChildren(thanks);
      thanks.focus();
    } catch (failure) {
      setText(error, surveyError(failure));
    }
    isSending = false;
  }

  const ratings = fields[questions.findIndex(scaleOf)]?.querySelectorAll("input") ?? [];
  const preselected = [...ratings].find(({ value }) => value === rating);
  if (preselected) {
    preselected.checked = true;
    element.prepend(h("p", {}, t("survey.confirm", { button: t("survey.submit") })));
  }
  return element;
}
