import { expect, type Locator, type Page } from "@playwright/test";

/** Opens the review of the routing policy's draft, unless it is open, and returns the dialog. */
export async function review(page: Page): Promise<Locator> {
  const dialog = page.getByRole("dialog", { name: "Review changes" });
  if (!(await dialog.isVisible())) await page.getByRole("button", { name: "Review changes" }).click();
  await expect(dialog).toBeVisible();
  return dialog;
}

export async function publish(page: Page) {
  const dialog = await review(page);
  await dialog.getByRole("button", { name: "Publish", exact: true }).click();
  await expect(dialog).toBeHidden();
}

/** Chooses an option in the select or picker whose name ends with `label`. */
export async function choose(within: Locator, label: string, option: string | RegExp) {
  const page = within.page();
  await within.getByRole("button", { name: new RegExp(`${label}$`) }).click();
  const isMultiple = await page.getByRole("listbox").getAttribute("aria-multiselectable");
  await page.getByRole("option", { name: option, exact: true }).click();
  if (isMultiple) await page.keyboard.press("Escape");
  await expect(page.getByRole("listbox")).toBeHidden();
}
