import { defineConfig } from "@playwright/test";
import { HEADLESS_SHELL } from "./e2e/support/programs";

export default defineConfig({
  testDir: "e2e",
  // Measurements need a release build and an idle machine, so they run only on request.
  testMatch: process.env.KAIWA_MEASURE ? "*.measure.ts" : "*.spec.ts",
  workers: 1,
  forbidOnly: Boolean(process.env.CI),
  reporter: "list",
  reportSlowTests: null,
  timeout: 180_000,
  expect: { timeout: 30_000 },
  use: {
    actionTimeout: 30_000,
    navigationTimeout: 60_000,
    viewport: { width: 1440, height: 900 },
    locale: "en-US",
    timezoneId: "UTC",
    contextOptions: { reducedMotion: "reduce" },
    // A worker would cache the whole application for every test, and hide requests from `page.route`.
    serviceWorkers: "block",
    screenshot: "only-on-failure",
    // Software compositing costs much less CPU than an emulated GPU.
    launchOptions: { executablePath: HEADLESS_SHELL, args: ["--disable-gpu", "--disable-software-rasterizer"] },
  },
});
