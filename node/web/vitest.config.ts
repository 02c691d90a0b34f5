import { defineConfig } from "vitest/config";
import { catalogs } from "./scripts/catalogs.ts";
import { settingsIndex } from "./scripts/settings-index.ts";

export default defineConfig({
  plugins: [catalogs(), settingsIndex()],
  resolve: { tsconfigPaths: true },
  // Some tests compute for over a second, and for many times as long on a busy machine.
  test: { include: ["*.test.ts", "{app,sdk,widget}/**/*.test.{ts,tsx}"], testTimeout: 60_000 },
});
