import type { Page } from "@playwright/test";
import { checkScreen, DESKTOP, expect, test } from "./support";
import { controls } from "./support/settings";

const rail = (page: Page) => page.getByRole("navigation", { name: "Main" }).getByRole("link");

test("a module is hidden until it is turned on", async ({ ada, mia, open }) => {
  const agent = await open(mia);
  await expect(rail(agent)).toHaveText(["Inbox", "Contacts", "Search", "Knowledge"]);
  const page = await open(ada, "/settings", { account: true });
  const { button, link } = controls(page);
  await expect(link("Email")).toBeVisible();
  await expect(link("Phone lines")).toHaveCount(0);
  await checkScreen(page, "modules-overview");

  await test.step("with its switch", async () => {
    await page.getByText("Phone", { exact: true }).click();
    await page.getByText("Quality reviews", { exact: true }).click();
    await expect(link("Phone lines")).toBeVisible();
    await expect(rail(agent)).toHaveText(["Inbox", "Contacts", "Search", "Quality", "Knowledge"]);
  });

  await test.step("from the search", async () => {
    await page.getByRole("searchbox", { name: "Search settings" }).fill("shifts");
    await page.getByRole("button", { name: /^Forecasts and schedules.*Turned off/ }).click();
    await expect(button("Turn on")).toBeVisible();
    await checkScreen(page, "modules-notice", { sizes: [DESKTOP] });
    await button("Turn on").click();
    await expect(button("Turn on")).toHaveCount(0);
    await expect(rail(agent).filter({ hasText: "Workforce" })).toBeVisible();
  });
});

test("a workspace that uses a module sees it until it is turned off", async ({ workspace, ada, open }) => {
  const questions = [{ text: "Was the tone right?" }];
  await workspace.admin.put("/resources/scorecard/basic", { title: "Basic", questions });
  const page = await open(ada, "/settings/modules", { account: true });
  await expect(page.getByRole("switch", { name: "Quality reviews" })).toBeChecked();
  await expect(rail(page).filter({ hasText: "Quality" })).toBeVisible();
  await page.getByText("Quality reviews", { exact: true }).click();
  await expect(rail(page).filter({ hasText: "Quality" })).toHaveCount(0);
});
