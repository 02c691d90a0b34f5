import { expect, test } from "vitest";
import { qualityBetween, type Sample } from "./quality";

const first: Sample = { received: 1000, lost: 500, sentLoss: 0, jitterMs: 5, roundTripMs: 40 };

test.each<[string, Partial<Sample>, string]>([
  ["only earlier loss", {}, "good"],
  ["late packets", { lost: 490 }, "good"],
  ["2% loss", { lost: 505 }, "fair"],
  ["jitter", { jitterMs: 45 }, "fair"],
  ["loss toward the caller", { sentLoss: 0.1 }, "poor"],
  ["a long delay", { roundTripMs: 700 }, "poor"],
  ["no packets", { received: 1000 }, "poor"],
])("rates a connection with %s", (_, change, rating) => {
  expect(qualityBetween(first, { ...first, received: 1250, ...change }).rating).toBe(rating);
});
