import { expect, test } from "vitest";
import { formatClock, formatDay, formatDuration, formatRelative, humanize, initials } from "./format";

const NOW = new Date(2026, 0, 10, 0, 30).getTime();
const HOUR = 3_600_000;

test("days follow the calendar, and dates of another year name it", () => {
  expect(formatDay(NOW - HOUR, NOW)).toBe("Yesterday");
  expect(formatDay(NOW + 23 * HOUR, NOW)).toBe("Today");
  expect(formatRelative(NOW - HOUR, NOW)).toBe("1 hour ago");
  expect(formatRelative(NOW + 3 * HOUR - 1000, NOW)).toBe("in 3 hours");
  expect(formatRelative(NOW - 480 * HOUR, NOW)).toContain("2025");
});

test("durations", () => {
  expect([-5, 59_900, 2 * HOUR + 301_000].map(formatDuration)).toEqual(["0s", "1m", "2h 5m"]);
  expect([65_000, HOUR + 125_000].map(formatClock)).toEqual(["1:05", "1:02:05"]);
});

test("names", () => {
  const names = ["Élodie de la Tour", "nora.lind@example.org", "田中 花子", "+49 170 1234"];
  expect(names.map((name) => initials(name))).toEqual(["ÉT", "NL", "田", ""]);
  expect(humanize("order_id")).toBe("Order ID");
});
