/** A schedule arranged for display: by day, by agent and by interval. */
import type { Schemas } from "@kaiwa/sdk";
import { addDays, daysFrom, HOUR, MINUTE, startOfDay } from "../calendar";
import { sum } from "../plans/format";
import { overlaps, type Shift, type Span } from "./shifts";
import type { Schedule } from "./useEditor";

export interface Day extends Span {
  date: string;
  /** Whether a shift is listed under this day. */
  owns: (shift: Span) => boolean;
}

export interface Row extends Readonly<Schemas["ScheduledAgent"]> {
  shifts: Shift[];
  violations: Schemas["ScheduleViolation"][];
}

export interface Slot extends Span {
  required: number;
  scheduled: number;
  /** The sum of the groups' shortfalls. A surplus in one group does not make up for another. */
  missing: number;
}

/** The changes that a planner can make. */
export interface ShiftActions {
  add: (row: Row, day: Day) => void;
  edit: (shift: Shift) => void;
  replace: (before: Shift, after: Shift | undefined) => void;
}

export function daysOf({ start, time_zone }: Schedule["summary"]): Day[] {
  return daysFrom(start).map((date, index) => {
    const [start_ms, end_ms] = [startOfDay(date, time_zone), startOfDay(addDays(date, 1), time_zone)];
    // The week of an agent in another time zone begins earlier or ends later.
    const owns = (shift: Span) =>
      (index === 0 || shift.start_ms >= start_ms) && (index === 6 || shift.start_ms < end_ms);
    return { date, start_ms, end_ms, owns };
  });
}

export function rowsOf(view: Schedule, shifts: Shift[]): Row[] {
  const shiftsOf = Map.groupBy(
    shifts.toSorted((a, b) => a.start_ms - b.start_ms),
    ({ agent }) => agent,
  );
  const violationsOf = Map.groupBy(view.violations, ({ agent }) => agent);
  return view.agents.map((agent) => ({
    ...agent,
    shifts: shiftsOf.get(agent.id) ?? [],
    violations: violationsOf.get(agent.id) ?? [],
  }));
}

/** Returns a comparator that orders agents by the start of their shift on a day. Those without one come last. */
export function byStartOn(day: Day | undefined, shifts: Shift[]) {
  const starts = new Map(day && shifts.filter(day.owns).map(({ agent, start_ms }) => [agent, start_ms]));
  const startOf = ({ id }: Row) => starts.get(id) ?? Number.MAX_SAFE_INTEGER;
  return (a: Row, b: Row) => startOf(a) - startOf(b);
}

export const isInvalid = (row: Row, shift: Shift) =>
  row.violations.some(({ shift_start_ms }) => shift_start_ms === shift.start_ms);
export const shiftsOn = (day: Day, shifts: Shift[]) =>
  shifts.filter((shift) => day.owns(shift) || overlaps(shift, day));

/** Adds up the coverage of skill groups, which have the same intervals. */
export function slotsOf(groups: Schedule["coverage"]): Slot[] {
  const [first] = groups;
  if (!first) return [];
  const length = first.interval_minutes * MINUTE;
  return first.required.map((_, index) => {
    const pairs = groups.map((group) => [group.required[index] ?? 0, group.scheduled[index] ?? 0] as const);
    return {
      start_ms: first.start_ms + index * length,
      end_ms: first.start_ms + (index + 1) * length,
      required: sum(pairs.map(([required]) => required)),
      scheduled: sum(pairs.map(([, scheduled]) => scheduled)),
      missing: sum(pairs.map(([required, scheduled]) => Math.max(0, required - scheduled))),
    };
  });
}

/** Returns the whole hours that a day's timeline shows: its demand with a margin, and its shifts to their ends. */
export function visibleHours(day: Day, slots: Slot[], shifts: Shift[]): Span {
  const withMargin = ({ start_ms, end_ms }: Span) => ({
    start_ms: Math.max(day.start_ms, start_ms - 2 * HOUR),
    end_ms: Math.min(day.end_ms, end_ms + 2 * HOUR),
  });
  const spans = [
    ...slots.filter((slot) => slot.required > 0 && overlaps(slot, day)).map(withMargin),
    ...shiftsOn(day, shifts).map((shift) => (day.owns(shift) ? shift : withMargin(shift))),
  ];
  if (!spans.length) return day;
  const toHour = (at: number, round: (hours: number) => number) =>
    day.start_ms + round((at - day.start_ms) / HOUR) * HOUR;
  return {
    start_ms: toHour(Math.min(...spans.map(({ start_ms }) => start_ms)), Math.floor),
    end_ms: toHour(Math.max(...spans.map(({ end_ms }) => end_ms)), Math.ceil),
  };
}
