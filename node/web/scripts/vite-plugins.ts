import { readFileSync } from "node:fs";
import type { Plugin } from "vite";
import { LANGUAGES } from "./catalogs";

/** Drops React Aria's built-in strings for the languages that kaiwa has no catalog for. */
export function omitUnusedLocales(): Plugin {
  const kept = LANGUAGES.map((tag) => tag.split("-")[0]).join("|");
  const id = new RegExp(`/react-(aria|stately).*/intl/(.*/)?(?!${kept})[a-z]{2}-[A-Z]{2}\\.m?js$`);
  return { name: "omit-unused-locales", load: { filter: { id }, handler: () => "export default undefined" } };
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
