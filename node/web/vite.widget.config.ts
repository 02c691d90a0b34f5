import { defineConfig } from "vite";
import { emojiData } from "./scripts/emoji-plugin.ts";
import { addLicense } from "./scripts/vite-plugins.ts";
import { translationsWithoutKeys, widgetScripts } from "./scripts/widget-plugin.ts";

export default defineConfig({
  root: "widget",
  // Chunks are resolved against the script that imports them, because the page belongs to another site.
  base: "./",
  plugins: [widgetScripts(), translationsWithoutKeys(), emojiData(), addLicense("emojibase-data", "web/licenses.txt")],
  resolve: { tsconfigPaths: true },
  build: {
    outDir: "../dist-widget",
    emptyOutDir: true,
    assetsDir: "web/assets",
    assetsInlineLimit: 0,
    // Preloading would add elements to the host page's head.
    modulePreload: false,
    reportCompressedSize: false,
    license: { fileName: "web/licenses.txt" },
    rolldownOptions: {
      input: {
        embed: "widget/embed/index.ts",
        preview: "widget/preview.ts",
        chat: "widget/chat.html",
        survey: "widget/survey.html",
        try: "widget/try.html",
      },
      preserveEntrySignatures: "allow-extension",
      output: {
        // The application is built separately, and imports the preview by its URL.
        entryFileNames: ({ name }) => (name === "preview" ? "web/preview.js" : "web/assets/[name]-[hash].js"),
        // The size test finds the translations by their prefix.
        chunkFileNames: ({ facadeModuleId }) =>
          `web/assets/${facadeModuleId?.includes("/i18n/locales/") ? "locale-" : ""}[name]-[hash].js`,
        codeSplitting: {
          // One shared chunk compresses better and loads sooner than many small ones.
          groups: [
            {
              name: "core",
              tags: ["$initial"],
              test: (id) => !/widget.(embed|pages|preview|survey|bridge|styles.page)|\.html/.test(id),
            },
          ],
        },
      },
    },
  },
});
