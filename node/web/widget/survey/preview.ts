import type { Schemas } from "@kaiwa/sdk";
import { addStyles, h } from "../dom";
import { direction, language, setLanguage } from "../i18n";
import base from "../styles/base.css?inline";
import { applyTheme } from "../theme";
import { surveyForm } from "./form";

/** Shows a survey in a shadow root of `host`, in the language `tag`. Its answers are discarded. */
export async function previewSurvey(
  host: HTMLElement,
  questions: Schemas["SurveyQuestion"][],
  tag: string,
): Promise<void> {
  await setLanguage([tag]);
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  addStyles(root, base);
  applyTheme(host);
  Object.assign(host, { lang: language, dir: direction() });
  root.replaceChildren(
    h(
      "div",
      { className: "card" },
      surveyForm(root, { questions }, () => {}),
    ),
  );
}
