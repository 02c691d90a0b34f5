import { existsSync } from "node:fs";
import { resolve } from "node:path";

export const REPOSITORY = resolve(import.meta.dirname, "../../../..");

/** The server under test. */
export const KAIWA = resolve(process.env.KAIWA_BIN ?? `${REPOSITORY}/target/debug/kaiwa`);

/** The complete browser, for tests of notifications, background tabs and the back/forward cache. */
export const CHROMIUM = process.env.KAIWA_CHROMIUM ?? "/usr/bin/chromium";

const SHELL = "/usr/bin/chromium-headless-shell";

/** The default browser: Chromium without its user interface if that is installed, because it starts faster. */
export const HEADLESS_SHELL = !process.env.KAIWA_CHROMIUM && existsSync(SHELL) ? SHELL : CHROMIUM;

export const FIREFOX = process.env.KAIWA_FIREFOX ?? "/usr/bin/firefox-esr";
