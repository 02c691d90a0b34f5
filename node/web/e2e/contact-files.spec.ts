import { readFile } from "node:fs/promises";
import type { Locator, Page } from "@playwright/test";
import { checkScreen, expect, test } from "./support";

const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });

async function upload(page: Page, buffer: Buffer) {
  await button(page, "Import").click();
  await page.locator("input[type=file]").setInputFiles({ name: "customers.csv", mimeType: "text/csv", buffer });
}

async function download(control: Locator): Promise<string> {
  const [file] = await Promise.all([control.page().waitForEvent("download"), control.click()]);
  return readFile(await file.path(), "utf8");
}

/** Checks the numbers of created, updated, unchanged and failed rows. */
const expectTotals = (page: Page, ...totals: number[]) =>
  expect(page.getByRole("dialog", { name: "Import finished" }).getByRole("definition")).toHaveText(totals.map(String));

test("a CSV import reports errors per row, resumes, and updates when repeated", async ({ sue, open }) => {
  const lines = [
    "First Name;Last Name;E-mail Address;Mobile Phone;Employer",
    "Jörg;Müller;joerg@example.org;0151 23456789;Teehaus Nord",
    "Ines;Brandt;ines at example.org;;",
    "Tom;Weber;tom@example.org;ask reception;",
    ...Array.from({ length: 120 }, (_, index) => `Guest;${index};guest${index}@example.org;;`),
  ];
  const page = await open(sue, "/contacts");
  await upload(page, Buffer.from(lines.join("\r\n"), "latin1"));
  await page.getByLabel("Country calling code").fill("+49");
  await button(page, /Import Employer as/).click();
  await page.getByRole("option", { name: "Company" }).click();
  await checkScreen(page, "import-mapping");
  await page.getByRole("tab", { name: "Preview" }).click();
  await expect(page.getByRole("row", { name: "Jörg Müller" })).toContainText("Teehaus Nord");

  let batches = 0;
  await page.route("**/v1/contact-import", (route) =>
    ++batches === 2 ? route.fulfill({ status: 500, json: { code: "internal" } }) : route.continue(),
  );
  await button(page, "Import 123 rows").click();
  await button(page, "Resume").click();
  await expectTotals(page, 122, 0, 0, 1);
  await expect(page.getByRole("rowheader")).toHaveText(["3", "4"]);
  await checkScreen(page, "import-result");
  const rejected = await download(button(page, "Download rows to fix"));
  await button(page, "Done").click();

  await upload(page, Buffer.from(rejected.replaceAll(" at ", "@").replaceAll("ask reception", "+4930123456")));
  await button(page, "Import 2 rows").click();
  await expectTotals(page, 1, 1, 0, 0);
  await button(page, "Done").click();
  await expect(page.getByText("123 contacts")).toBeVisible();
  await expect(async () => {
    await page.getByRole("table").evaluate((table) => table.scrollIntoView(false));
    await expect(page.locator('[aria-rowindex="124"]')).toBeVisible({ timeout: 500 });
  }).toPass();
  expect(await page.getByRole("row").count()).toBeLessThan(50);
  await page.getByRole("searchbox", { name: "Search contacts" }).fill("müller");
  await expect(page.getByRole("row", { name: "Jörg Müller" })).toContainText("+49 1512 3456789Teehaus Nord");
});

test("an export escapes formulas, and importing it verifies nothing", async ({ workspace, sue, open }) => {
  await workspace.message({ from: "+819012345678", name: "=SUM(A1)", text: "Hello" });
  await workspace.email({ subject: "Invoice", text: "Please send it again.", headers: {} });
  const page = await open(sue, "/contacts");
  const csv = await download(button(page, "Export"));
  expect(csv).toMatch(/^\ufeff"customer_id","name"/);
  expect(csv).toContain(`"'=SUM(A1)"`);
  expect(csv).toContain('"Paula Marsh","","","","paula.marsh@example.org"');
  await upload(page, Buffer.from(csv));
  await button(page, "Import 2 rows").click();
  await expectTotals(page, 0, 0, 2, 0);
  await button(page, "Done").click();

  await page.getByRole("link", { name: "Paula Marsh" }).click();
  await button(page, "More actions").click();
  expect(await download(page.getByRole("menuitem", { name: "Export personal data" }))).toContain("send it again");
});
