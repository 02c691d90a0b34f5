import { IntlMessageFormat } from "intl-messageformat";
import { describe, expect, test } from "vitest";
import english from "./en";
import { LAZY_CATALOGS } from "./index";
import japanese from "./ja";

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
      expect(message, key).not.toBe("");
      expect(parse, key).not.toThrow();
      return [key, new Set(argumentsOf(parse()))];
    }),
  );
}

describe("the Japanese catalog", () => {
  const areas = Object.keys(english) as (keyof typeof english)[];

  test("has the same areas as the English one", () => {
    expect(Object.keys(japanese)).toEqual(areas);
  });

  test.each(areas)("has the same keys and arguments in %s", (area) => {
    expect(argumentsByKey(japanese[area])).toEqual(argumentsByKey(english[area]));
  });

  test.each(Object.entries(LAZY_CATALOGS))("has the same keys and arguments in %s", async (_, { en, ja }) => {
    expect(argumentsByKey((await ja()).default)).toEqual(argumentsByKey((await en()).default));
  });
});
