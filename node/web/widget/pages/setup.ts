import { addStyles } from "../dom";
import { direction, language, languageChanged, setLanguage } from "../i18n";
import base from "../styles/base.css?inline";
import page from "../styles/page.css?inline";
import { applyTheme, prefersDark } from "../theme";

/** Selects the language of `?language=`, or else `preferred` or the browser's. */
export const followLanguage = (preferred?: string | null) =>
  setLanguage([new URLSearchParams(location.search).get("language"), preferred, ...navigator.languages]);

/** Gives a page that the cluster serves its styles, its theme, and the language of `?language=` or the browser. */
export async function setUpPage(): Promise<void> {
  const html = document.documentElement;
  addStyles(document, base + page);
  applyTheme(html);
  prefersDark().addEventListener("change", () => applyTheme(html));
  languageChanged.subscribe(() => Object.assign(html, { lang: language, dir: direction() }));
  await followLanguage();
}
