import { defineConfig } from "vite";

/** Builds the ES modules of the npm package. `node/sdk/package.py` passes an entry that adds the generated methods. */
export default defineConfig({
  build: {
    outDir: "dist-sdk",
    emptyOutDir: true,
    target: "es2020",
    minify: false,
    lib: { entry: { index: process.env.KAIWA_SDK_ENTRY ?? "sdk/client/index.ts" }, formats: ["es"] },
    rolldownOptions: { output: { entryFileNames: "[name].mjs", chunkFileNames: "[name].mjs" } },
  },
});
