import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useDebounced } from "@/conversation/useDebounced";
import { api, unwrap } from "@/data";
import { type FieldProblem, inWorkspace, languageName, useResourceList } from "@/forms";
import { isMessageKey, serverSentence, serverText, t } from "@/i18n";
import { parseText, placeholdersOf } from "../flow/expressions";
import { outputLabel, term } from "../flow/labels";
import {
  type Flow,
  findStep,
  kindOf,
  languagesOf,
  outputsOf,
  START,
  type Step,
  secretAliases,
  textsOf,
  toResource,
  variablesOf,
} from "../flow/model";
import type { Problem } from "../flow/problem";
import { callProblems, unfinishedCallStep } from "../ivr/problems";
import type { BotEntry } from "../queries";
import { useEditor } from "./store";

/** Assigns a problem whose pointer is relative to `{bot, flow}` to its step. */
export function locate(flow: Flow, { pointer, detail }: FieldProblem): Problem {
  const [, index, rest] = /^\/flow\/steps\/(\d+)(.*)/.exec(pointer) ?? [];
  return { step: flow.steps[Number(index)]?.name ?? START, pointer: rest ?? pointer.replace(/^\/bot/, ""), detail };
}

/** Finds what the user has not filled in yet. The server accepts some of it, such as an empty message. */
function unfinished(flow: Flow, step: Step, language: string): Problem[] {
  const problems: Problem[] = [];
  const report = (pointer: string, detail: string) => problems.push({ step: step.name, pointer, detail });
  const needsText =
    (step.say ?? step.play) &&
    ["message", "ask", "choose", "voicemail"].includes(kindOf(step)) &&
    !Object.keys(step.play ?? {}).length;
  if (
    needsText &&
    !Object.values(step.say ?? {})
      .join("")
      .trim()
  )
    report("/say", term("bots.problem.missing_message", flow.voice));
  for (const [index, { value }] of step.choose?.options.entries() ?? []) {
    if (!value)
      report(`/choose/options/${index}/value`, term("bots.problem.noLabel", flow.voice, { number: index + 1 }));
  }
  for (const output of outputsOf(step).filter(({ target, isOptional }) => !target && !isOptional)) {
    report(output.pointer, t("bots.problem.unconnected", { output: outputLabel(step, output, language) }));
  }
  for (const { pointer, detail } of unfinishedCallStep(step)) report(pointer, detail);
  const url = step.http_request && parseText(step.http_request.url);
  if (url != null && !/^(https?:\/\/.|\{\{)/.test(url)) report("/http_request/url", t("bots.problem.url"));
  if (/^https?:\/\/[^/]*\.example(\/|$)/.test(url ?? "")) report("/http_request/url", t("bots.problem.sampleUrl"));
  for (const alias of secretAliases(step)) {
    if (!flow.secrets?.[alias]) report(`/secrets/${alias}`, t("bots.problem.unknown_secret"));
  }
  return problems;
}

function untranslated(flow: Flow): Problem[] {
  return languagesOf(flow).flatMap((code) => {
    const detail = t("bots.problem.untranslated", { language: languageName(code) });
    return flow.steps
      .filter((step) => textsOf(step).some((texts) => Object.keys(texts).length && !texts[code]))
      .map(({ name }) => ({ step: name, pointer: "", detail, isWarning: true }));
  });
}

/** Finds likely typos. They are not errors, because the widget or a rule can also set an attribute. */
function unknownVariables(flow: Flow): Problem[] {
  const known = [...variablesOf(flow), ...(flow.voice ? ["phone", "dialed"] : [])];
  return flow.steps.flatMap(({ name: step, say = {} }) => {
    const used = Object.values(say).flatMap(placeholdersOf);
    return [...new Set(used)]
      .filter((name) => !known.includes(name))
      .map((name) => ({
        step,
        pointer: "",
        detail: term("bots.problem.unknownVariable", flow.voice, { name }),
        isWarning: true,
      }));
  });
}

async function validate(flow: Flow, signal: AbortSignal): Promise<Problem[]> {
  const request = { ...inWorkspace(), body: { flow: toResource(flow) }, signal };
  const { problems } = await unwrap(api.POST("/v1/admin/tenants/{tenant}/flows/validate", request));
  const unfinishedPointers = flow.steps.flatMap((step, index) =>
    unfinishedCallStep(step).map(({ pointer }) => `/steps/${index}${pointer}`),
  );
  return problems.flatMap(({ pointer, code, detail, severity }) => {
    // `unfinished` reports these without a delay.
    if (code === "unknown_step" || code === "missing_message" || pointer === "/steps") return [];
    if (unfinishedPointers.includes(pointer)) return [];
    const key = `bots.problem.${code}`;
    const text = isMessageKey(key) ? term(key, flow.voice, { detail: serverText(detail) }) : serverSentence(detail);
    return { ...locate(flow, { pointer: `/flow${pointer}`, detail: text }), isWarning: severity === "warning" };
  });
}

function useDeploymentError({ name, bot: published }: BotEntry): string | undefined {
  const { queues = [], channels = [] } = useEditor().draft.bot;
  const rival = useResourceList("bot").data?.find((other) => {
    const { enabled, queues: theirQueues = [], channels: theirs = [] } = other.resource;
    const sharesChannel = !channels.length || !theirs.length || theirs.some((channel) => channels.includes(channel));
    return other.name !== name && enabled && sharesChannel && theirQueues.some((queue) => queues.includes(queue));
  });
  if (rival) return t("bots.problem.taken", { name: rival.name });
  // A published bot without queues may get its conversations through the queues of its agent.
  return queues.length || published ? undefined : t("bots.problem.noQueues");
}

/**
 * Returns the draft's problems, errors first, with at most one error per field. `blockers` omits the server's findings
 * while they are about an earlier state of the draft. `rejected` are the errors of the last attempt to publish.
 */
export function useProblems(entry: BotEntry, rejected: Problem[]): { problems: Problem[]; blockers: Problem[] } {
  const { draft, language, canEdit } = useEditor();
  const { flow } = draft;
  const settled = useDebounced(flow, 400);
  const { data = [], isPlaceholderData } = useQuery({
    queryKey: ["flow-problems", settled],
    queryFn: ({ signal }) => validate(settled, signal),
    placeholderData: keepPreviousData,
    gcTime: 0,
    enabled: canEdit,
  });
  const deploymentError = useDeploymentError(entry);
  const local = flow.steps.flatMap((step) => unfinished(flow, step, language));
  const lines = useResourceList("voice_line").data;
  const ofCalls = draft.routes && lines ? callProblems(entry.name, flow, draft.routes, lines) : [];
  local.push(...ofCalls.filter(({ isWarning }) => !isWarning));
  if (deploymentError && !flow.voice) local.push({ step: START, pointer: "/queues", detail: deploymentError });
  if (!flow.steps.length) local.push({ step: START, pointer: "", detail: t("bots.problem.empty") });

  const remote = data.filter(({ step }) => step === START || findStep(flow, step));
  const errors = [...local, ...remote.filter(({ isWarning }) => !isWarning)];
  const byField = Map.groupBy([...errors, ...rejected], ({ step, pointer }) => `${step} ${pointer}`);
  const warnings = [
    ...[...ofCalls, ...remote].filter(({ isWarning }) => isWarning),
    ...unknownVariables(flow),
    ...untranslated(flow),
  ];
  return {
    problems: [...[...byField.values()].flatMap((same) => same.slice(0, 1)), ...warnings],
    blockers: settled === flow && !isPlaceholderData ? errors : local,
  };
}
