import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { IntlMessageFormat } from "intl-messageformat";
import ts from "typescript";
import { describe, expect, test } from "vitest";
import { AREAS, LANGUAGES, readCatalog } from "../../scripts/catalogs";

/** The type of an ICU element that is plain text. */
const LITERAL = 0;

function argumentsOf(elements: ReturnType<IntlMessageFormat["getAst"]>): string[] {
  return elements.flatMap((element) => [
    ...(element.type !== LITERAL && "value" in element ? [element.value] : []),
    ...("options" in element ? Object.values(element.options).flatMap(({ value }) => argumentsOf(value)) : []),
  ]);
}

function argumentsByKey(messages: Record<string, string>) {
  return Object.fromEntries(
    Object.entries(messages).map(([key, message]) => {
      const parse = () => new IntlMessageFormat(message, "en", undefined, { ignoreTag: true }).getAst();
      expect(parse, key).not.toThrow();
      return [key, new Set(argumentsOf(parse()))];
    }),
  );
}

describe.each(LANGUAGES.filter((tag) => tag !== "en"))("the catalog %s", (language) => {
  test("is named by a canonical language tag", () => {
    expect(Intl.getCanonicalLocales(language)).toEqual([language]);
  });

  test.each(AREAS)("has English keys and arguments in %s", (area) => {
    const english = argumentsByKey(readCatalog("en", area));
    const translated = argumentsByKey(readCatalog(language, area));
    // Japanese is kept complete. Other languages may lag behind.
    const keys = Object.keys(language === "ja" ? english : translated);
    expect(translated).toEqual(Object.fromEntries(keys.map((key) => [key, english[key]])));
  });
});

test("a call of `t` with a literal key passes every argument of its message", () => {
  const app = join(import.meta.dirname, "..");
  const needed = new Map<string, Set<string>>(
    AREAS.flatMap((area) =>
      Object.entries(argumentsByKey(readCatalog("en", area))).map(([key, names]) => [`${area}.${key}`, names] as const),
    ),
  );
  const missing: string[] = [];
  for (const file of readdirSync(app, { recursive: true, encoding: "utf8" }).filter((name) => /\.tsx?$/.test(name))) {
    const visit = (node: ts.Node) => {
      ts.forEachChild(node, visit);
      if (!ts.isCallExpression(node) || node.expression.getText() !== "t") return;
      const [key, values] = node.arguments;
      if (!key || !ts.isStringLiteral(key) || (values && !ts.isObjectLiteralExpression(values))) return;
      const passed = values?.properties.map(({ name }) => name?.getText()) ?? [];
      // A spread has no name, and may supply any argument.
      if (passed.includes(undefined)) return;
      for (const name of needed.get(key.text) ?? []) {
        if (!passed.includes(name)) missing.push(`${file}: ${key.text} needs ${name}`);
      }
    };
    visit(ts.createSourceFile(file, readFileSync(join(app, file), "utf8"), ts.ScriptTarget.Latest, true));
  }
  expect(missing).toEqual([]);
});
