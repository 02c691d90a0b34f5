import { expect, test } from "vitest";
import { seal, unseal } from "./handover";
import { maskText, TypedText } from "./text";

test("masking keeps the width and direction of characters", () => {
  expect(maskText("Ann 12、東京タワー ｶﾅ 🍵 e\u0301 شاي")).toBe("xxx xx、＊＊＊＊＊ ﾛﾛ ＊ x ססס");
});

test.each([
  ["ann@example.org", "Sent to ANN@example.org today", "Sent to xxx@xxxxxxx.xxx today"],
  ["4000123456789010", "Card 4000 1234 5678 9010, €18", "Card xxxx xxxx xxxx xxxx, €18"],
  ["06 12 34 56", "Call 06123456", "Call xxxxxxxx"],
  ["１２３４５", "No. 12345", "No. xxxxx"],
  ["Wolfeschlegel", "Hello Wolfesch…", "Hello xxxxxxxx…"],
  ["山田", "山田様、こんにちは", "＊＊＊、こんにちは"],
  ["林", "林様、こんにちは", "＊＊、こんにちは"],
  ["1 tea", "1 teapot", "1 teapot"],
])("after typing %s, %s becomes %s", (input, text, expected) => {
  const typed = new TypedText();
  typed.add(input);
  expect(typed.redact(text)).toBe(expected);
  expect(typed.occursIn(`/search?q=${encodeURIComponent(text)}`)).toBe(text !== expected);
});

test.each([
  ["4000123", "", "4000 123, €18", "", "xxxx xxx, €18"],
  ["40001", "4 0 0 0 ", "1", "###", "x"],
  ["Wilhelm", "Dear Wil", "helm and ", "Bo", "xxxx and "],
  ["山田", "", "山", "田", "＊"],
  ["Ann", "Dear", "Ann", "", "xxx"],
])("after typing %s, the middle of %s|%s|%s becomes %s", (input, before, text, after, expected) => {
  const typed = new TypedText();
  typed.add(input);
  expect(typed.redactBetween(text, { before, after })).toBe(expected);
});

test("stored text can be read only with the session's key", async () => {
  const sealed = await seal(["山田"], Array(16).fill(1));
  expect(await unseal(sealed, Array(16).fill(1))).toEqual(["山田"]);
  await expect(unseal(sealed, Array(16).fill(2))).rejects.toThrow();
});
