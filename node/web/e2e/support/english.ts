import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "@playwright/test";
import { REPOSITORY } from "./programs";
import { SHOP } from "./workspace";

const WORD = /[A-Za-z]{3,}/g;
/** Addresses, paths, IDs and other technical values, which no language translates. */
const TECHNICAL = /[!-~]*\w[_/@.=]\w[!-~]*|\w*\d\w*/g;

const messagesIn = (path: string) => Object.values<string>(JSON.parse(readFileSync(path, "utf8")));
const APP = join(REPOSITORY, "node/web/app/i18n/ja");

const JAPANESE = [
  ...readdirSync(APP).map((name) => join(APP, name)),
  join(REPOSITORY, "node/libs/i18n/locales/ja.json"),
].flatMap(messagesIn);

/** The words that the Japanese catalogs write in Latin letters on purpose, such as SLA and WhatsApp. */
const INTENDED = new Set(
  JAPANESE.flatMap((message) => message.replace(/\{\w+(,[^{}]*)?|\w+ ?\{/g, " ").match(WORD) ?? []),
);

/** The names and texts of the test tenant, longest first. */
const DATA = new RegExp(
  [...SHOP.matchAll(/"([^"\n]+)"/g)]
    .flatMap(([, value = ""]) => value.split(/\{\{.*?\}\}\W*/))
    .filter((value) => /[a-z]{3}/.test(value))
    // An ID without a display name is shown with a capital.
    .flatMap((value) => [value, value.charAt(0).toUpperCase() + value.slice(1)])
    .sort((a, b) => b.length - a.length)
    .map((value) => `(?<![A-Za-z])${value.trim().replace(/[^\w ]/g, "\\$&")}(?![A-Za-z])`)
    .join("|"),
  "g",
);

/** Returns the texts of a Japanese page that have English words, including those for screen readers. */
export async function findEnglish(page: Page, allowed: RegExp): Promise<string[]> {
  const texts = await page.evaluate(() => {
    const found = [document.title];
    for (const element of document.body.querySelectorAll("*")) {
      if (element.closest("script, noscript, style, code, pre, kbd, textarea, [translate=no], template")) continue;
      for (const node of element.childNodes) if (node instanceof Text) found.push(node.data);
      for (const name of ["aria-label", "aria-description", "aria-roledescription", "title", "placeholder", "alt"]) {
        found.push(element.getAttribute(name) ?? "");
      }
    }
    return [...new Set(found)];
  });
  return texts.filter((text) => {
    const rest = text.replace(TECHNICAL, " ").replace(DATA, " ").replace(allowed, " ");
    return !JAPANESE.includes(text) && rest.match(WORD)?.some((word) => !INTENDED.has(word));
  });
}
