import { expect, test } from "vitest";
import { readRange, writeRange } from "./dates";
import { applyOverrides, isSavable } from "./filter";

test("a date range includes its whole last day", () => {
  const range = { from: "2026-03-01", to: "2026-03-31" };
  const filter = writeRange("started", range);
  expect(filter).toEqual({
    started_from_ms: String(new Date(2026, 2, 1).getTime()),
    started_until_ms: String(new Date(2026, 3, 1).getTime()),
    started_within_hours: "",
  });
  expect(readRange(filter, "started")).toEqual(range);
});

test("a missing or invalid end is open", () => {
  expect(writeRange("closed", { from: "soon", to: "" })).toEqual({
    closed_from_ms: "",
    closed_until_ms: "",
    closed_within_hours: "",
  });
  expect(readRange({ closed_from_ms: "soon" }, "closed")).toEqual({ from: "", to: "" });
});

test("a period that ends now replaces the days, and can be saved", () => {
  const days = applyOverrides({}, writeRange("started", { from: "2026-03-01", to: "" }));
  const recent = applyOverrides(days, writeRange("started", { from: "", to: "", hours: "168" }));
  expect(recent).toEqual({ started_within_hours: "168" });
  expect([days, recent].map(isSavable)).toEqual([false, true]);
});
