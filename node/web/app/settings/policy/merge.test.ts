import { expect, test } from "vitest";
import { merge } from "./merge";

const policy = (queues: object) => ({ queues });

test("changes to different settings are combined", () => {
  const base = policy({ a: { name: "A", greeting: "" }, b: {} });
  const mine = policy({ a: { name: "Sales", greeting: "" } });
  const theirs = policy({ a: { name: "A", greeting: "Hi" }, b: {}, c: {} });
  expect(merge(base, mine, theirs)).toStrictEqual({
    merged: policy({ a: { name: "Sales", greeting: "Hi" }, c: {} }),
    hasConflict: false,
  });
});

test("two variants of one setting conflict instead of mixing", () => {
  const order = (tag: string) => policy({ a: { order: { [tag]: {} } } });
  expect(merge(order("x"), order("y"), order("z"))).toEqual({ merged: order("y"), hasConflict: true });
});

test("deleting an item that someone else changed is a conflict", () => {
  expect(merge(policy({ a: { name: "A" } }), policy({}), policy({ a: { name: "B" } })).hasConflict).toBe(true);
});
