import type { FieldProblem } from "@/forms";
import { t } from "@/i18n";
import { type Flow, START, type Step } from "../flow/model";
import type { Problem } from "../flow/problem";
import { type Line, type Route, routeLabel } from "./routes";

/** Finds the empty required fields of a step that only an IVR can have. */
export function unfinishedCallStep({ send_message: message }: Step): FieldProblem[] {
  if (!message) return [];
  const values = {
    account: message.account,
    text: Object.values(message.text).join("").trim(),
    prefixes: message.prefixes.join(""),
  };
  return Object.entries(values).flatMap(([key, value]) =>
    value ? [] : { pointer: `/send_message/${key}`, detail: t("settings.required") },
  );
}

/** Checks the IVR called `name` against the lines that it is going to answer. */
export function callProblems(name: string, flow: Flow, routes: Route[], lines: Line[]): Problem[] {
  const problems: Problem[] = [];
  const warn = (step: string, detail: string) => problems.push({ step, pointer: "", detail, isWarning: true });
  const reject = (pointer: string, detail: string) => problems.push({ step: START, pointer, detail });
  if (!routes.length) warn(START, t("ivr.problem.noNumbers"));
  for (const [index, route] of routes.entries()) {
    const { number } = route;
    const line = lines.find((other) => other.name === route.line)?.resource;
    const rival = number ? line?.ivr?.numbers?.[number] : line?.ivr?.flow;
    if (!line) reject(`/${index}/line`, t("ivr.problem.noLine"));
    else if (number && !/^\+?[1-9]\d*$/.test(number)) reject(`/${index}/number`, t("ivr.problem.number"));
    else if (routes.findIndex((other) => other.line === route.line && other.number === number) < index)
      reject(`/${index}/number`, t("ivr.problem.repeated"));
    else if (rival && rival !== name)
      warn(START, t("ivr.problem.replaces", { name: rival, number: routeLabel(route) }));
  }
  const used = lines.filter((line) => routes.some((route) => route.line === line.name));
  const withoutVoice = used.find(({ resource }) => !resource.speak_with)?.name;
  const withoutRecognition = used.find(({ resource }) => !resource.transcribe_with)?.name;
  for (const { name: step, say = {}, play = {}, input } of flow.steps) {
    if (withoutVoice && Object.keys(say).some((language) => !play[language]))
      warn(step, t("ivr.problem.noVoice", { line: withoutVoice }));
    if (withoutRecognition && input?.speech) warn(step, t("ivr.problem.noRecognition", { line: withoutRecognition }));
  }
  return problems;
}
