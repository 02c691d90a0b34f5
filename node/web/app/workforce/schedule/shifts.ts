/** Pure operations on shifts. Times are Unix milliseconds. */
import type { Schemas } from "@kaiwa/sdk";
import { HOUR, MINUTE } from "../calendar";

export type Shift = Schemas["Shift"];
export type Span = Pick<Shift, "start_ms" | "end_ms">;
/** The part of a shift that is dragged: all of it, one end, or the break with this index. */
export type Handle = "shift" | "start" | "end" | number;

export const STEP = 15 * MINUTE;
const LENGTH_MAX = 24 * HOUR;

export const shiftKey = ({ agent, start_ms }: Pick<Shift, "agent" | "start_ms">) => `${agent}/${start_ms}`;
export const lengthOf = ({ start_ms, end_ms }: Span) => end_ms - start_ms;
export const overlaps = (a: Span, b: Span) => a.start_ms < b.end_ms && b.start_ms < a.end_ms;
export const moved = <Item extends Span>(span: Item, by: number): Item => ({
  ...span,
  start_ms: span.start_ms + by,
  end_ms: span.end_ms + by,
});
const clamp = (value: number, min: number, max: number) => Math.max(min, Math.min(max, value));

export function paidHours(shifts: Shift[]): number {
  const total = (spans: Span[]) => spans.reduce((sum, span) => sum + lengthOf(span), 0);
  return (total(shifts) - total(shifts.flatMap(({ breaks }) => breaks.filter(({ paid }) => !paid)))) / HOUR;
}

function resized(shift: Shift, start_ms: number, end_ms: number): Shift {
  const breaks = shift.breaks.filter((pause) => pause.start_ms >= start_ms && pause.end_ms <= end_ms);
  return { ...shift, start_ms, end_ms, breaks };
}

/** Moves a part of a shift. A break stops at its neighbors, and a shortened shift loses the breaks outside it. */
export function dragged(shift: Shift, handle: Handle, by: number): Shift {
  const { start_ms, end_ms, breaks } = shift;
  if (handle === "shift") return { ...moved(shift, by), breaks: breaks.map((pause) => moved(pause, by)) };
  if (handle === "start") return resized(shift, clamp(start_ms + by, end_ms - LENGTH_MAX, end_ms - STEP), end_ms);
  if (handle === "end") return resized(shift, start_ms, clamp(end_ms + by, start_ms + STEP, start_ms + LENGTH_MAX));
  const pause = breaks[handle];
  if (!pause) return shift;
  const earliest = (breaks[handle - 1]?.end_ms ?? start_ms) - pause.start_ms;
  const latest = (breaks[handle + 1]?.start_ms ?? end_ms) - pause.end_ms;
  return { ...shift, breaks: breaks.with(handle, moved(pause, clamp(by, earliest, latest))) };
}

/** Returns whether the breaks lie within the shift, in order and without overlap. */
export function hasValidBreaks({ start_ms, end_ms, breaks }: Shift): boolean {
  return breaks.every(
    (pause, index) => pause.start_ms >= (breaks[index - 1]?.end_ms ?? start_ms) && pause.end_ms <= end_ms,
  );
}

/** Returns the times of a shift with a contract's breaks, each at the start of its window. */
export function shiftTimes(start_ms: number, minutes: number, contract: Schemas["Contract"] | undefined) {
  const due = contract?.breaks?.filter((rule) => (rule.min_shift_minutes ?? 0) <= minutes) ?? [];
  const breaks = due.map((rule) =>
    moved(
      { start_ms, end_ms: start_ms + rule.minutes * MINUTE, paid: rule.paid },
      rule.earliest_after_minutes * MINUTE,
    ),
  );
  return { start_ms, end_ms: start_ms + minutes * MINUTE, breaks };
}
