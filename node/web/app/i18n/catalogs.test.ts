import { IntlMessageFormat } from "intl-messageformat";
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
