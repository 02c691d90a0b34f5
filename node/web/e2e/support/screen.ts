import { join } from "node:path";
import { AxeBuilder } from "@axe-core/playwright";
import { expect, type Page, test } from "@playwright/test";
import { findLayoutFaults } from "./layout";

export const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 390, height: 844 };

export interface ScreenOptions {
  /** The window sizes to check. Pass one size for a menu or dialog that does not survive a change of layout. */
  sizes?: { width: number; height: number }[];
  /** Also reports clipped text and covered controls. Unsuitable while a toast or an offer floats over the page. */
  strictLayout?: boolean;
}

/**
 * Checks the page for horizontal overflow and for serious or critical axe violations, at desktop and phone size, and
 * for contrast in dark mode. Findings fail the test without stopping it. If `KAIWA_SHOTS` names a directory, saves
 * `NAME-WIDTH-SCHEME.png` there. Restores the window size afterward.
 */
export function checkScreen(page: Page, name: string, options: ScreenOptions = {}) {
  return test.step(`check screen ${name}`, () => check(page, name, options), { box: true });
}

async function check(page: Page, name: string, { sizes = [DESKTOP, PHONE], strictLayout }: ScreenOptions) {
  const original = page.viewportSize();
  const shots = process.env.KAIWA_SHOTS;
  const problems: string[] = [];
  for (const size of sizes) {
    await page.setViewportSize(size);
    for (const colorScheme of ["light", "dark"] as const) {
      const needsAudit = colorScheme === "light" || size === sizes[0];
      if (!needsAudit && !shots) continue;
      await page.emulateMedia({ colorScheme });
      await page.evaluate(settle);
      const variant = `${name}-${size.width}-${colorScheme}`;
      if (shots) await page.screenshot({ path: join(shots, `${variant}.png`), caret: "initial" });
      if (!needsAudit) continue;
      const found = await audit(page, colorScheme === "dark");
      const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      if (overflow > 0) found.push(`the page is ${overflow} px wider than the window`);
      if (strictLayout && colorScheme === "light") found.push(...(await page.evaluate(findLayoutFaults)));
      problems.push(...found.map((problem) => `${variant}: ${problem}`));
    }
  }
  await page.emulateMedia({ colorScheme: "light" });
  if (original) await page.setViewportSize(original);
  await page.evaluate(settle);
  expect.soft(problems, `problems on screen ${name}`).toEqual([]);
}

/** Waits for fonts, rendering and CSS transitions. Runs in the page. */
async function settle() {
  await document.fonts.ready;
  await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
  const transitions = document.getAnimations().filter((animation) => animation instanceof CSSTransition);
  for (const transition of transitions) transition.finish();
}

async function audit(page: Page, onlyColors: boolean): Promise<string[]> {
  // Legacy mode avoids opening a second page for each run. Preloading would violate the Content Security Policy.
  // The only frames are emails, which their senders design and in which axe cannot run.
  const axe = new AxeBuilder({ page })
    .setLegacyMode()
    .options({ preload: false, iframes: false, resultTypes: ["violations"] });
  if (onlyColors) axe.withRules(["color-contrast", "link-in-text-block"]);
  const { violations } = await axe.analyze();
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, help, nodes }) =>
      nodes.slice(0, 5).map(({ html, any }) => `${id}: ${any[0]?.message ?? help}: ${html.slice(0, 160)}`),
    );
}
