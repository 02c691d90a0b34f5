import type { Schemas } from "@kaiwa/sdk";
import type { ChatContext } from "../context";
import { surveyForm } from "./form";

/** Returns the survey of a chat that has ended, unless there is none or it is answered. Rejects if no node responds. */
export async function renderSurvey(
  { http, root }: ChatContext,
  conversation: string,
): Promise<HTMLElement | undefined> {
  const { survey } = await http.json<Schemas["PostChatSurvey"]>("GET", `/v1/conversations/${conversation}/survey`);
  if (!survey || survey.answered) return undefined;
  return surveyForm(root, survey, (answers) => http.json("POST", `/v1/surveys/${survey.token}`, { answers }));
}
