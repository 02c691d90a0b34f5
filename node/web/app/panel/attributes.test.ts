import { expect, test } from "vitest";
import { visibleAttributes } from "./attributes";

test("a claimed value never borrows the verification of a different one", () => {
  const signed = { verified: true, source: "token" } as const;
  const typed = { verified: false, source: "customer" } as const;
  const visible = visibleAttributes({
    attributes: { plan: "gold", "token.plan": "free", seats: 3, "token.seats": 3, automatic: false, mailbox: "x" },
    attribute_verification: { plan: typed, "token.plan": signed, seats: typed, "token.seats": signed },
  });
  expect(visible.map(({ name, value, verification }) => [name, value, verification])).toEqual([
    ["plan", "gold", typed],
    ["plan", "free", signed],
    ["seats", 3, signed],
  ]);
});

test("an out-of-office reply does not label the conversation", () => {
  expect(visibleAttributes({ attributes: { automatic: "auto-reply" } })).toEqual([]);
  expect(visibleAttributes({ attributes: { automatic: "no-reply" } })).toHaveLength(1);
});

test("reserved attributes are hidden, and the workspace's own with a similar name are not", () => {
  const attributes = {
    "token.recording": "on",
    "staff.subject": "Repair",
    "staff.field.order": 1,
    "staff.handoff_reason": "requested",
    "staff.recording": "agreed",
    summary: "typed into a form",
  };
  const keys = visibleAttributes({ attributes }).map(({ key }) => key);
  expect(keys).toEqual(["staff.handoff_reason", "staff.recording", "summary"]);
});
