/** Changes to a flow's graph. Each returns a new flow. */
import { type Flow, findStep, outputsOf, type Port, retarget, START, type Step, textsOf, UNCONNECTED } from "./model";

export const mapSteps = (flow: Flow, change: (step: Step) => Step): Flow => ({
  ...flow,
  steps: flow.steps.map(change),
});

export const updateStep = (flow: Flow, name: string, change: (step: Step) => Step) =>
  mapSteps(flow, (step) => (step.name === name ? change(step) : step));

export function targetOf(flow: Flow, { step, pointer }: Port): string {
  if (step === START) return flow.steps[0]?.name ?? UNCONNECTED;
  return outputsOf(findStep(flow, step) ?? {}).find((output) => output.pointer === pointer)?.target ?? UNCONNECTED;
}

export function connect(flow: Flow, port: Port, target: string): Flow {
  if (port.step === START) {
    return { ...flow, steps: flow.steps.toSorted((a, b) => Number(b.name === target) - Number(a.name === target)) };
  }
  return updateStep(flow, port.step, (step) =>
    retarget(step, (output) => (output.pointer === port.pointer ? target : output.target)),
  );
}

/** Inserts a step between a port and its current target. */
export function insertStep(flow: Flow, port: Port, step: Step): Flow {
  const following = targetOf(flow, port);
  const added = retarget(step, ({ isOptional }) => (isOptional ? UNCONNECTED : following));
  const index = flow.steps.findIndex(({ name }) => name === port.step) + 1;
  return connect({ ...flow, steps: flow.steps.toSpliced(index, 0, added) }, port, step.name);
}

const redirect = (flow: Flow, from: string, to: string) =>
  mapSteps(flow, (step) => retarget(step, ({ target }) => (target === from ? to : target)));

/** Removes a step. If it led to only one other step, its predecessors now lead there. */
export function removeStep(flow: Flow, name: string): Flow {
  const targets = outputsOf(findStep(flow, name) ?? {}).map(({ target }) => target);
  const [first = UNCONNECTED, ...others] = new Set(targets.filter((target) => target && target !== name));
  const rest = { ...flow, steps: flow.steps.filter((step) => step.name !== name) };
  const closed = redirect(rest, name, others.length ? UNCONNECTED : first);
  return flow.steps[0]?.name === name ? connect(closed, { step: START, pointer: "/next" }, first) : closed;
}

export const renameStep = (flow: Flow, from: string, name: string) =>
  updateStep(redirect(flow, from, name), from, (step) => ({ ...step, name }));

/** Removes the translations in all other languages. */
export function keepLanguages(flow: Flow, languages: readonly string[]): Flow {
  const copy = structuredClone(flow);
  for (const texts of copy.steps.flatMap(textsOf)) {
    for (const code of Object.keys(texts)) if (!languages.includes(code)) delete texts[code];
  }
  return copy;
}
