import { readdirSync } from "node:fs";
import type { Plugin } from "vite";

const LANGUAGES = readdirSync(new URL("../app/i18n", import.meta.url)).filter((name) => /^[a-z]{2}$/.test(name));

/** Drops React Aria's built-in strings for the languages that kaiwa has no catalog for. */
export function omitUnusedLocales(): Plugin {
  const id = new RegExp(`/react-(aria|stately).*/intl/(.*/)?(?!${LANGUAGES.join("|")})[a-z]{2}-[A-Z]{2}\\.m?js$`);
  return { name: "omit-unused-locales", load: { filter: { id }, handler: () => "export default undefined" } };
}

/** Lists the scripts and style sheets in the page, for `shell/prefetch.ts`. */
export function listChunks(): Plugin {
  return {
    name: "list-chunks",
    apply: "build",
    transformIndexHtml(_html, { bundle = {} }) {
      const paths = Object.keys(bundle)
        .filter((name) => /\.(js|css)$/.test(name))
        .map((name) => `/${name}`);
      return [{ tag: "meta", attrs: { name: "kaiwa-chunks", content: paths.join(" ") }, injectTo: "head" }];
    },
  };
}
