import { readFileSync } from "node:fs";
import { minify, type Plugin, transformWithOxc } from "vite";

/** The classic scripts that other sites name by URL, and their sources in `widget/`. They can import only types. */
const SCRIPTS = { "widget.js": "embed/loader.ts", "web/worker.js": "push/worker.ts" };

/** Emits the classic scripts, and replaces the loader's `WIDGET_CHUNKS` with the entry chunk and all that it imports. */
export function widgetScripts(): Plugin {
  return {
    name: "widget-scripts",
    async generateBundle(_options, bundle) {
      const entry = Object.values(bundle).find((file) => file.type === "chunk" && file.name === "embed");
      if (!entry) return this.error("the bundle has no embed chunk");
      const chunks = new Set([entry.fileName]);
      for (const name of chunks) {
        const file = bundle[name];
        if (file?.type === "chunk") for (const imported of file.imports) chunks.add(imported);
      }
      for (const [fileName, path] of Object.entries(SCRIPTS)) {
        const source = readFileSync(new URL(`../widget/${path}`, import.meta.url), "utf8");
        const { code } = await transformWithOxc(source, path);
        const body = code.replace("export {};", "").replace("WIDGET_CHUNKS", JSON.stringify([...chunks]));
        const script = await minify(fileName, `(() => {${body}})();`);
        if (script.errors.length) this.error(`${path} is not a classic script: ${script.errors[0]?.message}`);
        this.emitFile({ type: "asset", fileName, source: script.code });
      }
    },
  };
}

/** Leaves the keys out of each translation. The English catalog, which every visitor downloads, has them in the same order. */
export function translationsWithoutKeys(): Plugin {
  return {
    name: "translations-without-keys",
    enforce: "pre",
    load: {
      filter: { id: { include: /i18n\/locales\/[\w-]+\.json$/, exclude: /\/en\.json$/ } },
      handler(id) {
        this.addWatchFile(id);
        return JSON.stringify(Object.values(JSON.parse(readFileSync(id, "utf8"))));
      },
    },
  };
}
