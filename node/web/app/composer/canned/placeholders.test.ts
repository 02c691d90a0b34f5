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
    "Hi {{ customer_first_name }}, Annual plans are at shop.example/Ann. {{ agent }}",
  );
  expect(toPlaceholders("山田様、こんにちは", { customer: "山田 花子" })).toBe(
    "{{ customer_first_name }}様、こんにちは",
  );
});

test("a first name is the first word, and is left out like a full name", () => {
  const template = "Thanks, {{ customer_first_name }}. {{ agent_first_name }}";
  expect(fillMarkdown(template, { customer: "Mara Müller", agent: "Mia Berg" })).toBe("Thanks, Mara. Mia");
  expect(fillMarkdown(template, { agent: "Mia" })).toBe("Thanks. Mia");
});
