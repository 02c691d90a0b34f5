import { expect, test } from "vitest";
import { newPositions } from "./order";

const GROUP = [{ id: "a", position: 1 }, { id: "b", position: 2 }, { id: "c" }];

test("only the items that move get a new position", () => {
  expect(Object.fromEntries(newPositions(GROUP, ["other", "a", "c", "b"]))).toEqual({ c: 2, b: 3 });
  expect(newPositions(GROUP, ["a", "b", "c", "other"])).toEqual([]);
});

test("restoring the default removes the positions", () => {
  expect(newPositions(GROUP, [])).toEqual([
    ["a", undefined],
    ["b", undefined],
  ]);
});
