import type { Page } from "@playwright/test";

/** Returns locators for the pages that consist of stat tiles and tables: Live and System. */
export function dashboard(page: Page) {
  const panel = (name: string) => page.getByRole("region", { name, exact: true });
  return {
    panel,
    stat: (name: string) => page.getByRole("group", { name, exact: true }).locator("strong"),
    row: (table: string, name: string) =>
      panel(table)
        .getByRole("row")
        .filter({ has: page.getByRole("rowheader", { name }) }),
    waits: panel("Longest waits").getByRole("listitem").getByRole("button"),
  };
}
