import { expect, test } from "vitest";
import { formatRecipient, isAddress, parseRecipients } from "./recipients";

test.each([
  ["a@x.org, b@x.org;c@x.org\r\nd@x.org\te@x.org f@x.org, ", [..."abcdef"].map((name) => `${name}@x.org`)],
  ['"Marsh, Paula" <p@x.org>, Kai <k@x.org>', ["Marsh, Paula <p@x.org>", "Kai <k@x.org>"]],
  ["Marsh, Paula <p@x.org>; Ito, Kai <k@x.org>", ["Marsh, Paula <p@x.org>", "Ito, Kai <k@x.org>"]],
  ["<p@x.org> Kai <mailto:k@x.org>", ["p@x.org", "Kai <k@x.org>"]],
  ["山田 <y@x.jp>、ｋ＠ｘ．ｊｐ", ["山田 <y@x.jp>", "k@x.jp"]],
  ["paula.x.org, Kai <k@x.org>, kai ito@x.org", ["paula.x.org", "Kai <k@x.org>", "kai ito@x.org"]],
])("reads %j", (text, expected) => {
  expect(parseRecipients(text).map(formatRecipient)).toEqual(expected);
});

test("accepts unusual addresses, but not typing errors", () => {
  const valid = ["o'neil+tea@x.org", "taro..y.@docomo.ne.jp", "山田@例え.jp", '"a b"@x.org'];
  expect([...valid, "kai", "kai@x", "kai@x..org", "a@b@x.org", "k i@x.org"].filter(isAddress)).toEqual(valid);
});
