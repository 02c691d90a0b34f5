import { expect, test } from "vitest";
import { toFilter } from "./params";

test("a date range includes its whole last day", () => {
  expect(toFilter({ from: "2026-03-01", to: "2026-03-31" })).toEqual({
    started_from_ms: String(new Date(2026, 2, 1).getTime()),
    started_until_ms: String(new Date(2026, 3, 1).getTime()),
  });
});

test("a number ignores the filters, also when typed in full-width characters", () => {
  expect(toFilter({ text: "＃１２ ", tag: "vip" })).toEqual({ number: "12" });
});

test("incomplete input is not sent", () => {
  expect(toFilter({ text: '"', sort: "relevance", from: "soon" })).toEqual({});
});
