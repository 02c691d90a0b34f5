import { expect, test } from "vitest";
import { blank, isVariant, orderedKeys, resolve, type Schema, variantName } from "./schema/model";
import { createScope, type FieldProblem } from "./scope";
import { uniqueName } from "./values";

function edit<Value>(saved: Value, errors: FieldProblem[] = []) {
  const result = { value: saved };
  function update(change: (value: Value) => Value) {
    result.value = change(result.value);
  }
  return { result, scope: createScope({ value: saved, saved, canEdit: true, errors, update }) };
}

test("an edit keeps the fields that the form does not know", () => {
  const { scope, result } = edit({ future: [1], steps: [{ name: "a", next: "b", extra: null }] });
  const step = scope.at("steps").at(0);
  step.text("name").onChange("c");
  step.text("next").onChange("");
  expect(result.value).toStrictEqual({ future: [1], steps: [{ name: "c", extra: null }] });
});

test("an error belongs to its own field, and not to one with a similar name", () => {
  const { scope } = edit({ url: "", urls: [""] }, [{ pointer: "/urls/0", detail: "Invalid" }]);
  expect(scope.text("url").errorMessage).toBeUndefined();
  expect(scope.field("urls").errorMessage).toBe("Invalid");
});

test("a generated name is unused and fits the limit in bytes", () => {
  expect(uniqueName("Refunds & returns", ["refunds-returns"])).toBe("refunds-returns-2");
  expect(uniqueName("返".repeat(40), [])).toBe("返".repeat(18));
});

test("each variant of a union recognizes only its own values", () => {
  const tagged = (name: string): Schema => ({
    type: "object",
    required: ["type"],
    properties: { type: { enum: [name] } },
  });
  const components = { Move: { type: "object", required: ["move"], properties: { move: { type: "string" } } } };
  const union = [
    { type: "null" },
    { enum: ["wait"] },
    { $ref: "#/Move" },
    tagged("a"),
    tagged("b"),
    { type: "integer" },
  ];
  const variants = resolve({ oneOf: union }, components).oneOf ?? [];
  expect(variants.map(variantName)).toEqual(["wait", "move", "a", "b", "integer"]);
  for (const variant of variants) {
    expect(variants.filter((other) => isVariant(other, blank(variant, components)))).toEqual([variant]);
  }
});

test("required fields come first, and the others in declaration order", () => {
  const schema = { properties: { a: {}, b: {}, c: {} }, required: ["b"], "x-property-order": ["c", "b", "a"] };
  expect(orderedKeys(schema)).toEqual(["b", "c", "a"]);
});
