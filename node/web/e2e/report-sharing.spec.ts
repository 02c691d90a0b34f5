import { readFileSync } from "node:fs";
import { checkScreen, expect, test } from "./support";
import { reportsPage } from "./support/reports";
import { controls, save } from "./support/settings";
import { NOON_ZONE, yesterday } from "./support/time";

test.use({ timezoneId: NOON_ZONE });

test("a supervisor filters by two tags, and saves, downloads and schedules the report", async ({
  workspace,
  sue,
  open,
}) => {
  const start = yesterday(9);
  await workspace.import(
    ["refund", "shipping", "wholesale"].map((tag) => ({
      external_id: tag,
      contact: { id: tag, fields: { name: "Ann Lee" } },
      agent: "Mia Berg",
      queue: "Support",
      tags: [tag],
      started_at_ms: start,
      closed_at_ms: start + 60_000,
      rating: 2,
      rating_comment: `Slow ${tag}`,
      messages: [{ author: "customer", at_ms: start, text: "Where is my order?" }],
    })),
  );
  const page = await open(sue, "/reports/satisfaction", { account: true });
  const [reports, { button, link }] = [reportsPage(page), controls(page)];
  await reports.choose("Filter", "refund");
  await expect(page).toHaveURL(/tag=refund/);
  await reports.choose("Filter", "shipping");
  await expect(page).toHaveURL(/tags=refund/);

  await button("Save report").click();
  await reports.sheet.getByRole("textbox", { name: "Name" }).fill("Orders");
  await checkScreen(page, "reports-save");
  await page.keyboard.press("Enter");
  await expect(link("Orders")).toBeVisible();
  await page.goto("/reports/overview");
  await link("Orders").click();
  await expect(button("Remove from saved")).toBeVisible();
  await expect(page.getByText("Slow shipping")).toBeVisible();

  const [file] = await Promise.all([page.waitForEvent("download"), button("Download CSV").click()]);
  const comments = readFileSync(await file.path(), "utf8").match(/Slow \w+/g);
  expect(comments?.sort()).toEqual(["Slow refund", "Slow shipping"]);

  await reports.exportAs("Email on a schedule");
  await expect(page.getByText(/^A schedule takes one value/)).toBeVisible();
  await page.getByRole("textbox", { name: /^Name/ }).fill("Weekly ratings");
  await page.getByRole("textbox", { name: "Recipients" }).fill(`sue.okafor@${workspace.domain}`);
  await save(page);
  await button("Send now").click();
  await expect(page.getByText(/is on its way/)).toBeVisible();

  await page.goto("/settings/tags");
  await expect(page.getByRole("row", { name: /wholesale/ })).toContainText("1 conversation");
  await page.goto("/settings/people");
  await expect(page.getByText(/^Your role can’t invite people/)).toBeVisible();
});
