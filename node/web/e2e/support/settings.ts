import { expect, type Page } from "@playwright/test";

export const saveBar = (page: Page) => page.getByRole("region", { name: "Unsaved changes" });
export const saveButton = (page: Page) => saveBar(page).getByRole("button", { name: /^(Save changes|Create)$/ });

/** Saves a settings form, and waits until the server has accepted it. */
export async function save(page: Page) {
  await saveButton(page).click();
  await expect(saveBar(page)).toHaveCount(0);
}

/** Deletes the item whose editor is open. */
export async function deleteItem(page: Page) {
  await page.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("menuitem", { name: "Delete" }).click();
  await page.getByRole("alertdialog").getByRole("button", { name: "Delete" }).click();
}

/** Returns locators by exact accessible name. */
export function controls(page: Page) {
  const named = (role: Parameters<Page["getByRole"]>[0]) => (name: string) =>
    page.getByRole(role, { name, exact: true });
  return {
    button: named("button"),
    link: named("link"),
    option: named("option"),
    field: named("textbox"),
    group: named("group"),
  };
}

/** Opens a page through the navigation of Settings, after unfolding its area. */
export async function openSetting(page: Page, title: string) {
  const link = page.getByRole("link", { name: title, exact: true, includeHidden: true });
  const area = page.getByRole("navigation", { name: "Settings" }).locator("details").filter({ has: link });
  if ((await area.getAttribute("open")) === null) await area.locator("summary").click();
  await area.locator(link).click();
}
