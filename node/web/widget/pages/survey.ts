// `/survey#TOKEN[&rating=N]`: the page that an invitation links to. Opening it submits nothing, because email scanners
// open links too.

import { ApiError, type Schemas } from "@kaiwa/sdk";
import { h } from "../dom";
import { t } from "../i18n";
import { type Answers, surveyError, surveyForm } from "../survey/form";
import { followLanguage, setUpPage } from "./setup";

const [token = "", rating] = location.hash.slice(1).split("&rating=");

async function request(init?: RequestInit): Promise<Response> {
  const response = await fetch(`/v1/surveys/${encodeURIComponent(token)}`, init).catch(() => undefined);
  if (response?.ok) return response;
  throw new ApiError(response ? { status: response.status } : { code: "network" });
}

const send = (answers: Answers) =>
  request({ method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ answers }) });

async function content(): Promise<HTMLElement> {
  try {
    const survey: Schemas["SurveyPrompt"] = await (await request()).json();
    await followLanguage(survey.language);
    return survey.answered ? h("p", {}, t("survey.thanks")) : surveyForm(document, survey, send, rating);
  } catch (error) {
    return h("p", {}, surveyError(error));
  }
}

void setUpPage().then(async () => {
  const form = await content();
  document.title = t("survey.title");
  document.body.append(h("main", { className: "card stack" }, h("h1", {}, t("survey.title")), form));
});
