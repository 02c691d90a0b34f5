import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import catalog from "../../i18n/en/schema.json";
import { type Components, isConstant, resolve, type Schema, variantName } from "./model";

const APP = join(import.meta.dirname, "../..");
const read = (path: string) => readFileSync(join(APP, path), "utf8");

test("the catalog words every field and value of the generated forms", () => {
  // The published description allows unknown values with `anyOf`. The forms use the strict one, which does not.
  const strict = (_key: string, value?: { anyOf?: Schema[] }) =>
    value?.anyOf ? { ...value.anyOf[0], ...value } : value;
  const components: Components = JSON.parse(read("../../../docs/reference/api/openapi.json"), strict).components
    .schemas;
  const missing = new Set<string>();
  const need = (...keys: string[]) => keys.some((key) => key in catalog) || missing.add(keys[0] ?? "");
  const seen = new Set<string>();

  function visit(source: Schema, omitted: string[] = []) {
    const schema = resolve(source, components);
    const { name = "", properties = {}, items, additionalProperties } = schema;
    for (const value of schema.enum ?? []) need(`value.${value}`);
    for (const variant of schema.oneOf ?? []) need(`value.${variantName(variant)}`);
    for (const inner of [...(schema.oneOf ?? []), items, additionalProperties]) {
      if (typeof inner === "object") visit(inner);
    }
    for (const [key, property] of Object.entries(properties)) {
      if (omitted.includes(key) || isConstant(property) || (name && seen.has(`${name}.${key}`))) continue;
      seen.add(`${name}.${key}`);
      need(`${name}.${key}`, key);
      if (resolve(property, components).description) need(`${name}.${key}.hint`, `${key}.hint`);
      visit(property);
    }
  }

  const pages = readdirSync(APP, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".tsx"));
  for (const page of pages.map(read)) {
    for (const [, name, prop, list = ""] of page.matchAll(/ schema="(\w+)"(?:[^>]*?(omit|only)=\{\[(.*?)\]\})?/gs)) {
      const lists = list.replace(
        /\.\.\.(\w+)/g,
        (_, list) => new RegExp(`${list} = \\[(.*?)\\]`, "s").exec(page)?.[1] ?? "",
      );
      const named: string[] = lists.match(/\w+/g) ?? [];
      const all = Object.keys(resolve({ $ref: name }, components).properties ?? {});
      visit({ $ref: name }, prop === "only" ? all.filter((key) => !named.includes(key)) : named);
    }
  }
  expect(seen.size).toBeGreaterThan(150);
  expect([...missing]).toEqual([]);
});
