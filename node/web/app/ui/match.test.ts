import { expect, test } from "vitest";
import { contains, startsWord } from "./match";

test.each([
  ["Zoë O’Neil", "zoe o'n"],
  ["Zoe", "ZOË"],
  ["Jürgen Groß", "gross"],
  ["Søren Łukasz", "soren luk"],
  ["Anne-Élise", "elise"],
  ["サトウ", "さと"],
  ["Ken", "ｋｅ"],
  ["Ken", ""],
])("%s is found by %j", (text, typed) => {
  expect([contains(text, typed), startsWord(text, typed)]).toEqual([true, true]);
});

test("the middle of a word does not start one, and a voiced kana is another letter", () => {
  expect([contains("Joan", "an"), startsWord("Joan", "an")]).toEqual([true, false]);
  expect(contains("ガス", "かす")).toBe(false);
});
