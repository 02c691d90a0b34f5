import react from "@vitejs/plugin-react";
import { defineConfig } from "vite";
import { catalogs, LANGUAGES } from "./scripts/catalogs";
import { emojiData } from "./scripts/emoji-plugin";
import { settingsIndex } from "./scripts/settings-index";
import { addLicense, listChunks, omitUnusedLocales } from "./scripts/vite-plugins";

/** The node that the development server forwards API requests to. */
const node = process.env.KAIWA_URL ?? "http://127.0.0.1:7400";

export default defineConfig({
  root: "app",
  plugins: [
    react(),
    settingsIndex(),
    catalogs(),
    omitUnusedLocales(),
    listChunks(),
    emojiData(LANGUAGES),
    addLicense("@radix-ui/colors"),
    addLicense("emojibase-data"),
  ],
  resolve: { tsconfigPaths: true },
  // The server replaces the placeholder in each response.
  html: { cspNonce: "__CSP_NONCE__" },
  build: {
    outDir: "../dist",
    emptyOutDir: true,
    assetsInlineLimit: 0,
    reportCompressedSize: false,
    license: { fileName: "licenses.txt" },
    rolldownOptions: {
      // Importing one component from the `@/ui` barrel must not pull in the others.
      treeshake: { moduleSideEffects: [{ test: /app.ui.\w+\.tsx?$/, sideEffects: false }] },
      output: {
        codeSplitting: {
          groups: [
            // The shell awaits the messages, which use this helper. They would deadlock if it were in the shell.
            { name: "preload", test: /vite.preload-helper/ },
            // One chunk compresses better than the dozens that lazy routes would split the first load into.
            { name: "shell", tags: ["$initial"], test: (id) => !/(index\.html|main\.tsx)$/.test(id) },
            // Otherwise each shared icon is a chunk of its own, whose hashed name the shell has to list.
            { name: "icons", test: /node_modules.lucide-react/, minShareCount: 2 },
          ],
        },
      },
    },
  },
  server: {
    host: "127.0.0.1",
    proxy: { "^/(v1/|help/|web/|email-frame|cobrowse-frame|openapi.json)": { target: node, ws: true } },
  },
});
