import { expect, test } from "vitest";
import { HOUR } from "../calendar";
import { dragged, hasValidBreaks, paidHours, type Shift } from "./shifts";

const span = (from: number, to: number) => ({ start_ms: from * HOUR, end_ms: to * HOUR });
const hours = (shift: Shift) =>
  [shift, ...shift.breaks].map(({ start_ms, end_ms }) => `${start_ms / HOUR}-${end_ms / HOUR}`);
const SHIFT: Shift = {
  agent: "a",
  group: "g",
  ...span(9, 17),
  breaks: [
    { ...span(11, 11.25), paid: true },
    { ...span(13, 14), paid: false },
  ],
};

test("a moved shift takes its breaks along", () => {
  expect(hours(dragged(SHIFT, "shift", 10 * HOUR))).toEqual(["19-27", "21-21.25", "23-24"]);
});

test("a break stops at its neighbor and at the ends of the shift", () => {
  expect(hours(dragged(SHIFT, 0, 5 * HOUR))).toEqual(["9-17", "12.75-13", "13-14"]);
  expect(hours(dragged(SHIFT, 0, -5 * HOUR))).toEqual(["9-17", "9-9.25", "13-14"]);
  expect(hours(dragged(SHIFT, 1, 5 * HOUR))).toEqual(["9-17", "11-11.25", "16-17"]);
});

test("a resized shift lasts from 15 minutes to 24 hours, and keeps only whole breaks", () => {
  expect(hours(dragged(SHIFT, "end", -3.5 * HOUR))).toEqual(["9-13.5", "11-11.25"]);
  expect(hours(dragged(SHIFT, "start", 20 * HOUR))).toEqual(["16.75-17"]);
  expect(hours(dragged(SHIFT, "end", 30 * HOUR))[0]).toBe("9-33");
});

test("breaks outside the shift or out of order are invalid", () => {
  const shifts = [SHIFT, { ...SHIFT, ...span(9, 13.5) }, { ...SHIFT, breaks: SHIFT.breaks.toReversed() }];
  expect(shifts.map(hasValidBreaks)).toEqual([true, false, false]);
});

test("only unpaid breaks reduce the paid hours", () => {
  expect(paidHours([SHIFT, SHIFT])).toBe(14);
});
