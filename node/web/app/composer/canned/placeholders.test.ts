import { expect, test } from "vitest";
import { fillMarkdown, toPlaceholders } from "./placeholders";

test("a name adds no formatting, and a missing one leaves none", () => {
  const template = "Hello **{{ customer }}**, welcome.";
  expect(fillMarkdown(template, { customer: "[a](b)", agent: "" })).toBe("Hello **\\[a\\]\\(b\\)**, welcome.");
  expect(fillMarkdown(template, { agent: "" })).toBe("Hello, welcome.");
});

test("names become placeholders only where they stand alone", () => {
  const names = { customer: "Ann Lee", agent: "Mia Berg" };
  expect(toPlaceholders("Hi Ann, Annual plans are at shop.example/Ann. Mia Berg", names)).toBe(
    "Hi {{ customer }}, Annual plans are at shop.example/Ann. {{ agent }}",
  );
  expect(toPlaceholders("山田様、こんにちは", { customer: "山田 花子" })).toBe("{{ customer }}様、こんにちは");
});
