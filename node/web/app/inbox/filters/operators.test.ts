import { expect, test } from "vitest";
import { readOperators, senderIn } from "./operators";

const facets: Parameters<typeof readOperators>[2] = [
  { key: "status", multiple: true, items: [{ id: "open", label: "Open" }] },
  { key: "tag", multiple: true, items: [{ id: "late", label: "Late delivery" }] },
  {
    key: "assignee",
    items: [
      { id: "agt_1", label: "Mia Berg" },
      { id: "agt_2", label: "Ken Berg" },
    ],
  },
];

test("operators become conditions, and add to those that are lists", () => {
  const text = 'lid Tag:"late delivery" is:open assignee:mia has:attachment from:me cup';
  expect(readOperators(text, { tag: "vip" }, facets)).toEqual({
    text: "lid cup",
    tag: "vip,late",
    status: "open",
    assignee: "agt_1",
    attachment: "true",
    replied: "me",
  });
});

test("phrases, links, and unknown or ambiguous values stay text", () => {
  const text = '"it is:open" https://shop.example/tag:late tag:nothing assignee:berg ';
  expect(readOperators(text, {}, facets)).toEqual({ text });
});

test("a sender becomes a contact, or words if there is no single one", () => {
  const text = 'from:"Ann Lee" lid';
  expect(senderIn(text)).toBe("Ann Lee");
  expect(readOperators(text, {}, facets)).toEqual({ text });
  expect(readOperators(text, {}, facets, "ann")).toEqual({ text: "lid", customer: "ann" });
  expect(readOperators(text, {}, facets, null)).toEqual({ text: '"Ann Lee" lid' });
});

test("the kind of a logged ticket replaces the channel", () => {
  const channel = { key: "channel" as const, items: [{ id: "logged_as:phone", label: "Phone" }] };
  const changes = readOperators("channel:phone", { channel: "email" }, [channel]);
  expect(changes).toEqual({ text: "", channel: "", logged_as: "phone" });
});
