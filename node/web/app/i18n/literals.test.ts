import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import ts from "typescript";
import { expect, test } from "vitest";

const APP = join(import.meta.dirname, "..");
const TEXT_PROPS = /^(aria-(label|description|roledescription)|alt|title|label|description|placeholder|errorMessage)$/;
/** A capitalized word or two words. Acronyms and code are the same in every language. */
const WORDS = /(^|\s)([A-Z][a-z]{2,}|[a-z]{2,} [a-z]{2,})(\s|[.…!?]?$)/;
const UNTRANSLATED = /@example\.com|^OpenID Connect$/;

test("components take their text from the catalogs", () => {
  const found: string[] = [];
  const names = readdirSync(APP, { recursive: true, encoding: "utf8" });
  // The gallery is for developers, and is marked as English.
  for (const name of names.filter((name) => name.endsWith(".tsx") && !/^gallery|\.test\./.test(name))) {
    const visit = (node: ts.Node) => {
      const isShown =
        ts.isJsxText(node) ||
        (ts.isStringLiteral(node) && ts.isJsxAttribute(node.parent) && TEXT_PROPS.test(node.parent.name.getText()));
      if (isShown && WORDS.test(node.text.trim()) && !UNTRANSLATED.test(node.text.trim()))
        found.push(`${name}: ${node.text.trim()}`);
      ts.forEachChild(node, visit);
    };
    visit(ts.createSourceFile(name, readFileSync(join(APP, name), "utf8"), ts.ScriptTarget.Latest, true));
  }
  expect(found).toEqual([]);
});
