/**
 * Builds the application's messages from the files `app/i18n/TAG/AREA.json`. Each directory there is a language. A
 * message that it lacks is taken from English. `app/i18n/virtual.d.ts` describes the result.
 */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { IntlMessageFormat } from "intl-messageformat";
import type { Plugin } from "vite";

const ROOT = join(import.meta.dirname, "../app/i18n");
const ID = "virtual:messages";
const PARSER = "@formatjs/icu-messageformat-parser";
const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[^;"]* from )?"((?:\.|@\/)[^"]*)";/gm;

export const LANGUAGES = readdirSync(ROOT, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);

export const AREAS = readdirSync(join(ROOT, "en"))
  .filter((name) => name.endsWith(".json"))
  .map((name) => name.replace(".json", ""));

/** The areas that every screen has. */
const SHARED = [...readFileSync(join(ROOT, "en/index.ts"), "utf8").matchAll(/"\.\/(\w+)\.json"/g)].map(
  ([, area = ""]) => area,
);

const pathOf = (language: string, area: string) => join(ROOT, language, `${area}.json`);

/** Returns the messages that a language has in an area. Translation tools leave the others out, or empty. */
export function readCatalog(language: string, area: string): Record<string, string> {
  const path = pathOf(language, area);
  const messages: Record<string, string> = existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : {};
  return Object.fromEntries(Object.entries(messages).filter(([, message]) => message));
}

const loaders = (names: string[], parent: string) =>
  `{${names.map((name) => `"${name}": () => import("${parent}/${name}")`).join(",")}}`;

/**
 * In a build, the first load has only the messages that its code names, in full or by a prefix as in `errors.${code}`.
 * Each `import()` in that code first waits for the other shared messages, so no screen renders without its text.
 * Messages with arguments become syntax trees, so that the first load needs no ICU parser.
 */
export function catalogs(): Plugin[] {
  /** The source of each module that the entry point imports statically, by its ID. */
  const sources = new Map<string, string>();
  let entry = "";
  let isBuild = false;

  function messagesOf(language: string, areas: string[], isUsed = (_key: string) => true): string {
    const compile = (message: string) =>
      isBuild && message.includes("{")
        ? new IntlMessageFormat(message, "en", undefined, { ignoreTag: true }).getAst()
        : message;
    const catalogs = areas.map((area) => {
      const own = readCatalog(language, area);
      const used = Object.entries(readCatalog("en", area)).filter(([key]) => isUsed(`${area}.${key}`));
      return [area, Object.fromEntries(used.map(([key, english]) => [key, compile(own[key] ?? english)]))];
    });
    return JSON.stringify(Object.fromEntries(catalogs));
  }

  const modules: Plugin = {
    name: "catalogs",
    resolveId: { filter: { id: /^virtual:messages/ }, handler: (id) => `\0${id}` },
    load: {
      filter: { id: /virtual:messages/ },
      handler(id) {
        const [, language, area] = id.split("/");
        if (!language) return `export default ${loaders(LANGUAGES, ID)};`;
        const areas = area && area !== "shared" ? [area] : SHARED;
        for (const path of areas.flatMap((area) => [pathOf("en", area), pathOf(language, area)])) {
          if (existsSync(path)) this.addWatchFile(path);
        }
        if (area) return `export default ${messagesOf(language, areas)};`;
        const code = [...sources.values()].join("\n");
        const prefixes = [...code.matchAll(/`(\w+\.[\w.-]*)\$\{/g)].map(([, prefix = ""]) => prefix);
        const isUsed = (key: string) =>
          !isBuild || code.includes(`"${key}"`) || prefixes.some((prefix) => key.startsWith(prefix));
        const lazy = ["shared", ...AREAS.filter((area) => !SHARED.includes(area))];
        return `export const first = ${messagesOf(language, areas, isUsed)};
          export const lazy = ${loaders(lazy, `${ID}/${language}`)};`;
      },
    },
  };

  const parser: Plugin = {
    name: "omit-message-parser",
    apply: "build",
    enforce: "pre",
    resolveId: {
      filter: { id: new RegExp(`^${PARSER}$`) },
      handler(_id, importer) {
        if (importer?.includes("/intl-messageformat/")) return this.resolve(`${PARSER}/no-parser.js`, importer);
      },
    },
  };

  const firstLoad: Plugin = {
    name: "defer-messages",
    apply: "build",
    configResolved({ root }) {
      [entry, isBuild] = [join(root, "main.tsx"), true];
    },
    async buildStart() {
      sources.clear();
      const visit = async (path: string, importer?: string) => {
        const id = (await this.resolve(path, importer))?.id ?? this.error(`cannot resolve ${path} in ${importer}`);
        if (sources.has(id) || !/\.tsx?$/.test(id) || id.includes("/app/i18n/")) return;
        const source = readFileSync(id, "utf8");
        sources.set(id, source);
        for (const [, imported = ""] of source.matchAll(STATIC_IMPORT)) await visit(imported, id);
      };
      await visit(entry);
    },
    transform: {
      filter: { code: "import(" },
      handler(code, id) {
        if (!sources.has(id)) return;
        const wrapped = code.replace(/\bimport\("[^"]+"\)/g, "loadDeferredMessages().then(() => $&)");
        return { code: `${wrapped}\nimport { loadDeferredMessages } from "@/i18n";`, map: null };
      },
    },
  };

  return [modules, parser, firstLoad];
}
