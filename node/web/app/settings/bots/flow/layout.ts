import { Graph, layout, type Point } from "@dagrejs/dagre";
import { type Run, separateRuns } from "./lanes";
import { type Flow, MINOR_ROLES, type Output, outputsOf, START, type Step } from "./model";

/** Sizes in pixels. They are fixed, so that typing a message does not move the other steps. */
const CARD = { width: 256, height: 80, outputWidth: 108, outputHeight: 28 };
const GAP = { x: 32, y: 52 };
/** How far below the middle of a gap a line turns. The buttons of the outputs take up the space above. */
const TURN_OFFSET = 11;

export interface Box extends Point {
  width: number;
  height: number;
}

export interface Link extends Output {
  /** Whether it returns to an earlier step. It is then shown as a label, because a line would cross the others. */
  isLoop: boolean;
  /** The route around other steps. It is empty in a manual layout. */
  runs: Run[];
}

export interface Placement {
  box: Box;
  links: Link[];
}

const overlap = (a: Box, b: Box) =>
  a.x < b.x + b.width + GAP.x && b.x < a.x + a.width + GAP.x && a.y < b.y + b.height && b.y < a.y + a.height;

/** Sizes the steps and finds the loops, in depth-first order. */
function traverse(steps: Map<string, Step>): Map<string, Placement> {
  const placements = new Map<string, Placement>();
  function visit(name: string, ancestors: string[]) {
    const step = steps.get(name);
    if (!step || placements.has(name)) return;
    const path = [...ancestors, name];
    const links = outputsOf(step)
      .filter(({ role, target }) => !MINOR_ROLES.includes(role) || target)
      .map((output) => ({ ...output, isLoop: path.includes(output.target), runs: [] }));
    const width = Math.max(CARD.width, links.length * CARD.outputWidth);
    const height = CARD.height + (links.some(({ role }) => role !== "next") ? CARD.outputHeight : 0);
    placements.set(name, { box: { x: 0, y: 0, width, height }, links });
    for (const { target } of links) visit(target, path);
  }
  for (const name of steps.keys()) visit(name, []);
  return placements;
}

/** Arranges the steps from top to bottom with dagre's layered (Sugiyama) layout. The start is at the origin. */
function placeAutomatically(placements: Map<string, Placement>) {
  // Graphlib keys plain objects by ID, which a step named `constructor` would break.
  const id = (name: string) => `:${name}`;
  const graph = new Graph().setGraph({ nodesep: GAP.x, edgesep: GAP.x, ranksep: GAP.y });
  for (const [name, { box }] of placements) graph.setNode(id(name), { ...box });
  const targetsOf = ({ links }: Placement) => [
    ...new Set(links.flatMap(({ target, isLoop }) => (!isLoop && placements.has(target) ? target : []))),
  ];
  const arrivals = [...placements.values()].flatMap(targetsOf);
  for (const [name, placement] of placements) {
    const targets = targetsOf(placement);
    for (const target of targets) {
      // A step where paths join goes below its siblings, so that its lines pass around them instead of crossing theirs.
      const joins = targets.length > 1 && arrivals.indexOf(target) !== arrivals.lastIndexOf(target);
      graph.setEdge(id(name), id(target), { minlen: joins ? 2 : 1 });
    }
  }
  // The initial order is that of the outputs. The heuristic does not know about them, and would cross their lines.
  layout(graph, { disableOptimalOrderHeuristic: true, useDynamic: false });
  const start: Box = graph.node(id(START));
  const shift = ({ x, y }: Point) => ({ x: x - start.x + start.width / 2, y: y - start.y + start.height / 2 });
  for (const [name, { box, links }] of placements) {
    const { x, y } = shift(graph.node(id(name)));
    Object.assign(box, { x: x - box.width / 2, y: y - box.height / 2 });
    for (const [index, link] of links.entries()) {
      // Between its ends, an edge has a point in each gap and in each row that it passes.
      const points: Point[] = graph.edge(id(name), id(link.target))?.points.slice(1, -1).map(shift) ?? [];
      const outputX = box.x + (box.width * (index + 0.5)) / links.length;
      link.runs = points.flatMap((point, at) => {
        const to = (points[at + 1] ?? shift(graph.node(id(link.target)))).x;
        return at % 2 ? [] : { from: points[at - 1]?.x ?? outputX, to, y: point.y + TURN_OFFSET };
      });
    }
  }
  const all = [...placements.values()];
  separateRuns(
    all.flatMap(({ links }) => links.flatMap(({ runs }) => runs)),
    all.map(({ box }) => box),
  );
}

/** Uses the stored positions. A step without one gets the first free spot below its predecessor. */
function placeManually(placements: Map<string, Placement>, steps: Map<string, Step>) {
  const placed = [...placements].flatMap(([name, { box }]) => {
    const position = steps.get(name)?.position;
    return position ? Object.assign(box, position) : [];
  });
  for (const [name, { box }] of placements) {
    if (placed.includes(box)) continue;
    const above = [...placements.values()].find(({ links }) => links.some(({ target }) => target === name))?.box;
    if (above) Object.assign(box, { x: above.x, y: above.y + above.height + GAP.y });
    while (placed.some((other) => overlap(box, other))) box.x += GAP.x;
    placed.push(box);
  }
}

export const hasPositions = (flow: Flow) => flow.steps.some(({ position }) => position);

/** Places `START` and each step, in reading order. The layout is automatic until the user moves a step. */
export function arrange(flow: Flow): Map<string, Placement> {
  const start: Step = { name: START, next: flow.steps[0]?.name, position: { x: 0, y: 0 } };
  const steps = new Map([start, ...flow.steps].map((step) => [step.name, step]));
  const placements = traverse(steps);
  if (hasPositions(flow)) placeManually(placements, steps);
  else placeAutomatically(placements);
  return placements;
}

/** Returns a key that changes whenever the result of `arrange` does. */
export const layoutKey = ({ steps }: Flow) =>
  JSON.stringify(steps.map((step) => [step.name, step.position, outputsOf(step)]));
