import { expect, test } from "vitest";
import { readRange, writeRange } from "./dates";

test("a date range includes its whole last day", () => {
  const range = { from: "2026-03-01", to: "2026-03-31" };
  const filter = writeRange("started", range);
  expect(filter).toEqual({
    started_from_ms: String(new Date(2026, 2, 1).getTime()),
    started_until_ms: String(new Date(2026, 3, 1).getTime()),
  });
  expect(readRange(filter, "started")).toEqual(range);
});

test("a missing or invalid end is open", () => {
  expect(writeRange("closed", { from: "soon", to: "" })).toEqual({ closed_from_ms: "", closed_until_ms: "" });
  expect(readRange({ closed_from_ms: "soon" }, "closed")).toEqual({ from: "", to: "" });
});
