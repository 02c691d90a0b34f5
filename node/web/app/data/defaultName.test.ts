import { expect, test } from "vitest";
import { defaultName } from "./defaultName";

test.each([
  ["conversation_field", "order_number", "Order number"],
  ["skill", "language.ja", "Japanese"],
  ["channel", "whatsapp", "WhatsApp"],
  ["team", "Tier-2 EMEA", "Tier-2 EMEA"],
  ["tag", "follow-up", "follow-up"],
  ["tag", "needs_review", "Needs review"],
  ["bot", "robo", "robo"],
])("the %s %s is shown as %s", (kind, name, shown) => {
  expect(defaultName(kind, name)).toBe(shown);
});
