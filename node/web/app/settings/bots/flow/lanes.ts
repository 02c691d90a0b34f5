/** A horizontal part of a line, in the gap between two rows of steps. */
export interface Run {
  from: number;
  to: number;
  y: number;
}

/** The distance between parallel runs, in pixels. */
const LANE = 12;

const collide = (a: Run, b: Run) =>
  a.to !== b.to && Math.min(a.from, a.to) < Math.max(b.from, b.to) && Math.min(b.from, b.to) < Math.max(a.from, a.to);

/** Moves runs down until only those with the same destination overlap, and moves the `boxes` below them to make room. */
export function separateRuns(runs: Run[], boxes: { y: number }[]): void {
  const direction = ({ from, to }: Run) => Math.sign(to - from);
  const gaps = [...new Set(runs.map(({ y }) => y))].map((y) => runs.filter((run) => run.y === y));
  for (const gap of gaps) {
    const top = gap[0]?.y ?? 0;
    const below = [...runs, ...boxes].filter(({ y }) => y > top);
    // Lines that fan out do not cross if the outermost one turns first.
    gap.sort((a, b) => direction(a) - direction(b) || direction(a) * (b.from - a.from));
    for (const [index, run] of gap.entries()) {
      const obstacles = gap.slice(0, index).filter((other) => collide(run, other));
      run.y = Math.max(top, ...obstacles.map(({ y }) => y + LANE));
    }
    const added = Math.max(...gap.map(({ y }) => y)) - top;
    for (const item of below) item.y += added;
  }
}
