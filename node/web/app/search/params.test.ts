import { expect, test } from "vitest";
import { toFilter } from "./params";

test("a number ignores the filters, also when typed in full-width characters", () => {
  expect(toFilter({ text: "＃１２ ", tag: "vip" })).toEqual({ number: "12" });
});

test("incomplete input is not sent", () => {
  expect(toFilter({ text: '"', sort: "relevance" })).toEqual({});
});
