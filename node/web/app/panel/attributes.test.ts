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
