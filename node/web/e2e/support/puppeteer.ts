// Helpers for the two tests that Playwright cannot run: Firefox without patches, and Chromium with default settings.

import type { Page } from "puppeteer-core";
import { waitFor } from "./wait";

/** Waits until an element contains `text`. It polls from outside, so it also works in a background tab. */
export async function waitForText(page: Page, selector: string, text: string, timeoutMs?: number) {
  // The query fails while the page navigates.
  const texts = () => page.$$eval(selector, (all) => all.map((element) => element.textContent)).catch(() => []);
  await waitFor(`"${text}" in ${selector}`, async () => (await texts()).some((one) => one?.includes(text)), timeoutMs);
}

export async function click(page: Page, selector: string) {
  await page.bringToFront();
  await page.locator(selector).click();
}

export function clickButton(page: Page, label: string) {
  return click(page, `::-p-xpath(//button[normalize-space() = "${label}"])`);
}

export async function type(page: Page, selector: string, text: string) {
  await click(page, selector);
  await page.keyboard.type(text);
}

/** Types `text` and presses Enter. */
export async function send(page: Page, selector: string, text: string) {
  await type(page, selector, text);
  await page.keyboard.press("Enter");
}

export const inWidget = (selector: string) => `kaiwa-widget >>>> ${selector}`;
