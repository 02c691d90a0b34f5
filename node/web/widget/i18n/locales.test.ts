import { describe, expect, test } from "vitest";
import { type Catalog, LANGUAGES, matchLanguage } from ".";
import en from "./locales/en.json";

const catalogs = import.meta.glob<Catalog>(["./locales/*.json", "!./locales/en.json"], {
  import: "default",
  eager: true,
});
const placeholders = (catalog: Catalog) =>
  Object.fromEntries(Object.entries(catalog).map(([key, text]) => [key, text.match(/{\w+}|[{}]/g)?.sort() ?? []]));

test("the documented languages have catalogs", () => {
  expect(LANGUAGES).toEqual(
    expect.arrayContaining("ar de en es fr he it ja ko nl pl pt tr zh-Hans zh-Hant".split(" ")),
  );
});

test("a regional tag selects the closest catalog", () => {
  const matches = ["de-CH", "pt_BR", "zh", "zh-TW", "zh-HK", "iw", "zxx"].map((tag) => matchLanguage(tag, LANGUAGES));
  expect(matches).toEqual(["de", "pt", "zh-Hans", "zh-Hant", "zh-Hant", "he", undefined]);
});

describe.each(Object.entries(catalogs))("%s", (_, catalog) => {
  test("has the English keys and placeholders", () => {
    expect(placeholders(catalog)).toStrictEqual(placeholders(en));
  });

  test("has its keys in the English order, on which the build relies", () => {
    expect(Object.keys(catalog)).toEqual(Object.keys(en));
  });

  test("has no empty or English messages", () => {
    // A single word, such as "Chat", can be the same in two languages.
    const phrases: string[] = Object.values(en).filter((text) => /\w \w/.test(text));
    expect(Object.values(catalog).filter((text) => !text.trim() || phrases.includes(text))).toEqual([]);
  });
});
