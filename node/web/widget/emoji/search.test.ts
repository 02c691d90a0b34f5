import { expect, test } from "vitest";
import { fold } from "../fold";
import { search } from "./search";

const items = ["location|pin", "cat face|pet", "cat|pet", "catapult", "ネコの顔|ペット", "cœur brisé"].map((line) => ({
  name: line.split("|")[0],
  terms: fold(line).split("|"),
}));
const find = (query: string) => search(items, query).map(({ name }) => name);

test("a name comes before a word of a name, and that before the start of a word", () => {
  expect(find("Cat")).toEqual(["cat", "cat face", "catapult"]);
});

test("every word must match", () => {
  expect(find("pet face")).toEqual(["cat face"]);
  expect(find(":cat_face:")).toEqual(["cat face"]);
});

test("kana, width and accents do not matter", () => {
  for (const query of ["ねこ", "ﾈｺ", "ぺっと", "顔"]) expect(find(query), query).toEqual(["ネコの顔"]);
  expect(find("brise")).toEqual(["cœur brisé"]);
});
