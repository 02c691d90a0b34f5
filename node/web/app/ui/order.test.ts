import { expect, test } from "vitest";
import { inOrder } from "./order";

const order = (ids: string[]) =>
  inOrder(
    ["a", "b", "c", "d"].map((id) => ({ id })),
    ids,
  ).map(({ id }) => id);

test("new sections keep their place, and removed ones are ignored", () => {
  expect(order([])).toEqual(["a", "b", "c", "d"]);
  expect(order(["d", "gone", "b"])).toEqual(["a", "d", "b", "c"]);
});
