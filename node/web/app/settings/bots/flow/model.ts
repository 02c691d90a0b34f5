/**
 * A flow as a graph. The API lets a step fall through to the following one. In the builder every step has a name and
 * every connection is explicit, so only the first position in the list has a meaning.
 */
import type { Schemas } from "@kaiwa/sdk";

export type Step = Omit<Schemas["FlowStep"], "when"> & { name: string };
export type Flow = Omit<Schemas["Flow"], "steps"> & { steps: Step[] };

export const CALL_ACTIONS = ["check_queue", "callback", "voicemail", "send_message"] as const;
const ACTIONS = ["choose", "ask", "article", "branch", "http_request", "handoff", "end", ...CALL_ACTIONS] as const;
export type StepKind = (typeof ACTIONS)[number] | "message" | "set";

/** The ID of the node that leads to the first step. It is too long to be the name of a step. */
export const START = "start".padEnd(65, "_");
/** The target of a required output that leads nowhere yet. The server rejects it as an unknown step. */
export const UNCONNECTED = "";
export const STEPS_MAX = 200;
/** The keys of a phone, in the order in which the options of a menu get them by default. */
export const KEYS = [..."1234567890*#"];
/** The outputs that the canvas shows only while they are connected. */
export const MINOR_ROLES: Output["role"][] = ["other", "noInput", "invalid"];

/** A way out of a step. */
export interface Output {
  /** The JSON Pointer of the target's name within the step. */
  pointer: string;
  role:
    | "next"
    | "option"
    | "other"
    | "found"
    | "notFound"
    | "branch"
    | "otherwise"
    | "success"
    | "failure"
    | "open"
    | "closed"
    | "noInput"
    | "invalid";
  /** The index of the option or branch. */
  index: number;
  target: string;
  /** Whether the server has a default for it. */
  isOptional: boolean;
}

/** An output of a step, or of `START`. */
export interface Port {
  step: string;
  pointer: string;
}

export function kindOf(step: Schemas["FlowStep"]): StepKind {
  return ACTIONS.find((action) => step[action]) ?? (step.set && !step.say && !step.play ? "set" : "message");
}

export const findStep = (flow: Flow, name?: string) => flow.steps.find((step) => step.name === name);

export function outputsOf(step: Schemas["FlowStep"]): Output[] {
  const output = (role: Output["role"], pointer: string, target?: string | null, index = 0): Output => ({
    role,
    pointer,
    index,
    target: target ?? UNCONNECTED,
    isOptional: [...MINOR_ROLES, "notFound", "failure"].includes(role),
  });
  const next = (role: Output["role"]) => output(role, "/next", step.next);
  const { choose, branch, article, http_request, input, check_queue, callback, send_message } = step;
  const unanswered = input
    ? [
        output("noInput", "/input/on_no_input", input.on_no_input),
        output("invalid", "/input/on_invalid", input.on_invalid),
      ]
    : [];
  if (choose) {
    const options = choose.options.map(({ next }, at) => output("option", `/choose/options/${at}/next`, next, at));
    return [...options, output("other", "/choose/on_other", choose.on_other), ...unanswered];
  }
  if (branch)
    return [...branch.map(({ next }, at) => output("branch", `/branch/${at}/next`, next, at)), next("otherwise")];
  if (article) return [next("found"), output("notFound", "/article/on_no_match", article.on_no_match)];
  if (http_request) return [next("success"), output("failure", "/http_request/on_failure", http_request.on_failure)];
  if (check_queue) return [next("open"), output("closed", "/check_queue/on_closed", check_queue.on_closed)];
  if (send_message) return [next("success"), output("failure", "/send_message/on_failure", send_message.on_failure)];
  if (callback) return [output("failure", "/callback/on_failure", callback.on_failure)];
  return step.handoff || step.end || step.voicemail ? [] : [next("next"), ...unanswered];
}

function withValue<Value>(parent: Value, [key = "", ...rest]: string[], value: unknown): Value {
  const child = rest.length ? withValue((parent as Record<string, unknown>)[key], rest, value) : value;
  return (Array.isArray(parent) ? parent.with(Number(key), child) : { ...parent, [key]: child }) as Value;
}

/** Returns a copy of a step in which each output leads to `targetOf(output)`. */
export function retarget(step: Step, targetOf: (output: Output) => string): Step {
  return outputsOf(step).reduce((current, output) => {
    const target = targetOf(output) || (output.isOptional ? undefined : UNCONNECTED);
    return withValue(current, output.pointer.split("/").slice(1), target);
  }, step);
}

/** Returns the number in a name that the builder generated, or `undefined` for a name that a user chose. */
export const generatedNumber = (name: string) => /^step-(\d+)$/.exec(name)?.[1];

/** Returns a function that generates unused step names. */
export function nameGenerator(steps: Schemas["FlowStep"][]): () => string {
  let last = Math.max(0, ...steps.map(({ name }) => Number(generatedNumber(name ?? "") ?? 0)));
  return () => `step-${++last}`;
}

/** Returns `stem`, with a number if it is taken. */
export function unusedIdentifier(stem: string, taken: string[]): string {
  let name = stem;
  for (let number = 2; taken.includes(name); number++) name = `${stem}_${number}`;
  return name;
}

/** Makes the defaults of an IVR question explicit, so that removing an option does not change the keys of the others. */
export function withKeypad<Source extends Schemas["FlowStep"]>(step: Source): Source {
  const { ask, choose, input } = step;
  if (!ask && !choose) return step;
  const options = choose?.options.map((option, index) => ({ ...option, key: option.key ?? KEYS[index] }));
  return { ...step, input: input ?? {}, choose: choose && { ...choose, options } };
}

/** Converts a stored flow to an equivalent one with explicit connections. A step's `when` becomes a branch before it. */
export function toGraph(flow: Schemas["Flow"]): Flow {
  const newName = nameGenerator(flow.steps);
  const named = flow.steps.map((step) => ({ ...(flow.voice ? withKeypad(step) : step), name: step.name ?? newName() }));
  const last: Step = { name: newName(), handoff: {} };
  const steps = named.flatMap(({ when, next, ...rest }, index): Step[] => {
    const following = (named[index + 1] ?? last).name;
    const step = retarget(rest, ({ target, isOptional }) => (target || isOptional ? target : (next ?? following)));
    if (!when) return [step];
    const isJump = kindOf(step) === "message" && !step.say && !step.play;
    const target = isJump ? (next ?? following) : newName();
    const branch = { name: step.name, branch: [{ when, next: target }], next: following };
    return isJump ? [branch] : [branch, { ...step, name: target }];
  });
  const runsOffTheEnd = steps.flatMap(outputsOf).some(({ target }) => target === last.name);
  return { ...flow, steps: runsOffTheEnd ? [...steps, last] : steps };
}

/** Returns the aliases of the secrets that a step's request uses. */
export function secretAliases({ http_request }: Step): string[] {
  const { url, body, headers = {} } = http_request ?? {};
  const code = [url, body, ...Object.values(headers)].join(" ");
  // String literals match first, so that a host such as `secrets.example` is skipped.
  const uses = code.matchAll(/'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|\bsecrets(?:\.(\w+)|\[['"](.+?)['"]\])/g);
  return [...new Set([...uses].flatMap(([, field, key]) => field ?? key ?? []))];
}

/** Returns the flow to send to the server, without the secrets that no step uses any longer. */
export function toResource(flow: Flow): Flow {
  const used = flow.steps.flatMap(secretAliases);
  const secrets = Object.entries(flow.secrets ?? {}).filter(([alias, name]) => name && used.includes(alias));
  return { ...flow, secrets: Object.fromEntries(secrets) };
}

/** Returns the attributes that a flow stores. Sensitive digits are not among them. */
export function variablesOf({ steps }: Flow): string[] {
  const names = steps.flatMap(({ ask, choose, set, http_request, input }) => [
    input?.sensitive ? "" : (ask?.save_to ?? choose?.save_to ?? ""),
    ...Object.keys({ ...set, ...http_request?.set }),
  ]);
  return [...new Set(names.filter(Boolean))];
}

/** Returns the texts that a step shows to customers and the names of its recordings, each by language. */
export function textsOf({ say, play, ask, choose, send_message }: Step): Record<string, string>[] {
  return [say, play, send_message?.text, ask?.retry, ...(choose?.options ?? []).map(({ label }) => label)].filter(
    (texts) => texts != null,
  );
}

export const languagesOf = ({ steps }: Flow) => [...new Set(steps.flatMap(textsOf).flatMap(Object.keys))];
