import { readFileSync } from "node:fs";
import { checkScreen, expect, test } from "./support";
import { conversationPane } from "./support/conversation";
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
  await button("Recipients").click();
  await page.getByRole("option", { name: "Sue Okafor" }).click();
  await page.keyboard.press("Escape");
  await save(page);
  await button("Send now").click();
  await expect(page.getByText(/is on its way/)).toBeVisible();

  await page.goto("/settings/tags");
  await expect(page.getByRole("row", { name: /wholesale/ })).toContainText("1 conversation");
  await page.goto("/settings/people");
  await expect(page.getByText(/^Your role can’t invite people/)).toBeVisible();
});

test("a supervisor finds the top customer, and excludes an unfair rating and includes it again", async ({
  workspace,
  sue,
  open,
}) => {
  const start = yesterday(9);
  await workspace.import(
    [5, 1].map((rating) => ({
      external_id: `rated-${rating}`,
      contact: { id: "ann", fields: { name: "Ann Lee" } },
      agent: "Mia Berg",
      queue: "Support",
      started_at_ms: start,
      closed_at_ms: start + 60_000,
      rating,
      rating_comment: rating === 1 ? "The courier was rude" : undefined,
      messages: [{ author: "customer", at_ms: start, text: "Where is my order?" }],
    })),
  );
  const page = await open(sue, "/reports/customers", { account: true });
  const reports = reportsPage(page);
  expect(await reports.values("Ann Lee")).toMatchObject({ "New conversations": "2", Backlog: "0", CSAT: "50%" });
  await checkScreen(page, "reports-customers");

  await reports.goTo("CSAT and NPS");
  await page.getByRole("button", { name: /^Exclude the rating/ }).click();
  await reports.sheet.getByRole("textbox", { name: "Reason" }).fill("About the carrier");
  await checkScreen(page, "reports-exclude-rating");
  await page.keyboard.press("Enter");
  await expect(reports.tile("CSAT")).toContainText("100%");

  await page.goto("/reports/satisfaction?list=excluded_ratings");
  await reports.sheet.getByRole("button", { name: /^Include the rating/ }).click();
  await expect(reports.sheet.getByText("The courier was rude")).toHaveCount(0);
  await page.goto("/reports/satisfaction");
  await expect(reports.tile("CSAT")).toContainText("50%");
});

test("the list of canned responses counts an agent's use", async ({ workspace, mia, sue, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await ui.editor().pressSequentially("/greeting");
  await Promise.all([ui.page.waitForResponse(/\/uses$/), ui.page.getByRole("option", { name: /^greeting/i }).click()]);

  const page = await open(sue, "/settings/canned-responses", { account: true });
  await expect(page.getByRole("row", { name: /^greeting/i })).toContainText("Used once");
});
