import { expect, test } from "vitest";
import { parseInvitees } from "./addresses";

test.each([
  ["mia.berg+work@a.test ken@a.test", ["Mia Berg", "Ken"]],
  ['noa@a.test, "Berg, Mia" <m@a.test>; Ken Sato <k@a.test>', ["Noa", "Berg, Mia", "Ken Sato"]],
  ["佐藤 健 <k@a.test>、ｍｉａ＠a.test\n\nMia@a.test", ["佐藤 健", "Mia"]],
])("reads %j", (text, names) => {
  expect(parseInvitees(text)).toMatchObject({ invitees: names.map((name) => ({ name })), invalid: [] });
});

test("reports text that is not an address", () => {
  expect(parseInvitees("mia, ken@a.test, Noa <>").invalid).toEqual(["mia", "Noa <>"]);
});
