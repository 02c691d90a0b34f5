import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { IntlMessageFormat } from "intl-messageformat";
import type { Plugin } from "vite";

/** The languages of the application. */
export const LANGUAGES = readdirSync(new URL("../app/i18n", import.meta.url)).filter((name) => /^[a-z]{2}$/.test(name));

/** Drops React Aria's built-in strings for the languages that kaiwa has no catalog for. */
export function omitUnusedLocales(): Plugin {
  const id = new RegExp(`/react-(aria|stately).*/intl/(.*/)?(?!${LANGUAGES.join("|")})[a-z]{2}-[A-Z]{2}\\.m?js$`);
  return { name: "omit-unused-locales", load: { filter: { id }, handler: () => "export default undefined" } };
}

const compile = (_key: string, value: unknown) =>
  typeof value === "string" && value.includes("{")
    ? new IntlMessageFormat(value, "en", undefined, { ignoreTag: true }).getAst()
    : value;

/** Replaces each message that has arguments with its syntax tree, so that the bundle needs no ICU parser. */
export function compileMessages(): Plugin {
  const parser = "@formatjs/icu-messageformat-parser";
  return {
    name: "compile-messages",
    apply: "build",
    enforce: "pre",
    config: () => ({
      resolve: { alias: [{ find: new RegExp(`^${parser}$`), replacement: `${parser}/no-parser.js` }] },
    }),
    transform: {
      filter: { id: /\/app\/i18n\/\w+\/\w+\.json$/ },
      handler: (json) => ({ code: JSON.stringify(JSON.parse(json, compile)), map: null }),
    },
  };
}

const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[^;"]* from )?"((?:\.|@\/)[^"]*)";/gm;

/**
 * Keeps messages out of the first load unless its code names them, in full or by a prefix as in `errors.${code}`. Each
 * `import()` in that code first waits for the remaining messages, so no screen renders without its text.
 */
export function deferMessages(): Plugin {
  /** The source of each module that the entry point imports statically, by its ID. */
  const sources = new Map<string, string>();
  let entry = "";
  return {
    name: "defer-messages",
    apply: "build",
    configResolved({ root }) {
      entry = join(root, "main.tsx");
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
    load: {
      filter: { id: /\/app\/i18n\/\w+\/first\.ts$/ },
      handler(id) {
        const read = (name: string) => readFileSync(join(dirname(id), name), "utf8");
        const code = [...sources.values()].join("\n");
        const prefixes = [...code.matchAll(/`(\w+\.[\w.-]*)\$\{/g)].map(([, prefix = ""]) => prefix);
        const isUsed = (key: string) => code.includes(`"${key}"`) || prefixes.some((prefix) => key.startsWith(prefix));
        const areas = [...read("index.ts").matchAll(/"\.\/(\w+)\.json"/g)].map(([, area]) => {
          const messages = Object.entries(JSON.parse(read(`${area}.json`), compile));
          return [area, Object.fromEntries(messages.filter(([key]) => isUsed(`${area}.${key}`)))];
        });
        return `export default ${JSON.stringify(Object.fromEntries(areas))};`;
      },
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
}

/** Adds a package to the list of licenses. Vite omits those that only a style sheet or a plugin reads. */
export function addLicense(name: string, fileName = "licenses.txt"): Plugin {
  const read = (file: string) => readFileSync(new URL(`../node_modules/${name}/${file}`, import.meta.url), "utf8");
  return {
    name: "add-license",
    apply: "build",
    generateBundle: {
      order: "post",
      handler(_options, bundle) {
        const list = bundle[fileName];
        if (list?.type !== "asset") return this.error(`the bundle has no ${fileName}`);
        const { version, license } = JSON.parse(read("package.json"));
        list.source = `${list.source}\n## ${name} - ${version} (${license})\n\n${read("LICENSE").trim()}\n`;
      },
    },
  };
}

/** Lists the scripts, style sheets and main font in a file that the page names, for `offline/application.ts`. */
export function listChunks(): Plugin {
  return {
    name: "list-chunks",
    apply: "build",
    generateBundle: {
      // Vite first removes the scripts that only import a style sheet, and emits the page.
      order: "post",
      handler(_options, bundle) {
        const names = Object.keys(bundle).filter((name) => /\.(js|css)$|inter-latin-wght/.test(name));
        const source = names.map((name) => `/${name}`).join(" ");
        const list = this.getFileName(this.emitFile({ type: "asset", name: "chunks.txt", source }));
        const page = bundle["index.html"];
        if (page?.type !== "asset") return this.error("the bundle has no index.html");
        page.source = String(page.source).replace("</head>", `<meta name="kaiwa-chunks" content="/${list}"></head>`);
      },
    },
  };
}
