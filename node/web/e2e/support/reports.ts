import { readFileSync } from "node:fs";
import { expect, type Page } from "@playwright/test";

/** The controls of the Reports area. */
export function reportsPage(page: Page) {
  const table = page.getByRole("table", { name: "Breakdown" });
  const row = (name: string) =>
    table.getByRole("row").filter({ has: page.getByRole("rowheader", { name, exact: true }) });
  return {
    table,
    row,
    sheet: page.getByRole("dialog"),
    tile: (name: string) => page.getByRole("group", { name, exact: true }),
    async goTo(name: string) {
      await page.getByRole("navigation", { name: "Reports" }).getByRole("link", { name, exact: true }).click();
      await expect(page.getByRole("heading", { level: 1, name })).toBeVisible();
    },
    async choose(control: string, option: string) {
      await page
        .getByRole("main")
        .getByRole("button", { name: new RegExp(`${control}$`) })
        .click();
      await page.getByRole("option", { name: option, exact: true }).click();
    },
    /** Returns the text of a row's cells by column heading, without the changes from the comparison period. */
    async values(name: string): Promise<Record<string, string | undefined>> {
      await expect(row(name)).toBeVisible();
      const [, ...headings] = await table.getByRole("columnheader").allTextContents();
      const cells = await row(name)
        .getByRole("cell")
        .evaluateAll((all) =>
          all.map((cell) =>
            [...cell.childNodes].map((node) => (node.nodeName === "SMALL" ? "" : node.textContent)).join(""),
          ),
        );
      return Object.fromEntries(headings.map((heading, index) => [heading, cells[index]]));
    },
    async exportAs(name: string) {
      await page.getByRole("button", { name: "Export" }).click();
      await page.getByRole("menuitem", { name }).click();
    },
    async download(name: string): Promise<string[]> {
      const [file] = await Promise.all([page.waitForEvent("download"), this.exportAs(name)]);
      return readFileSync(await file.path(), "utf8")
        .trim()
        .split("\r\n");
    },
  };
}
