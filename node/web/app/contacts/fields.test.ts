import { expect, test } from "vitest";
import { withTag } from "./fields";

test.each([
  ["", "VIP", true, "VIP"],
  ["VIP、卸売", "Lead, New", true, "VIP, 卸売, Lead, New"],
  ["VIP,Lead", "vip", true, "VIP,Lead"],
  ["VIP, Former VIP", "vip", false, "Former VIP"],
  ["VIP,Lead", "New", false, "VIP,Lead"],
])("%j with %j set to %j is %j", (text, tag, isOn, expected) => {
  expect(withTag(text, tag, isOn)).toBe(expected);
});
