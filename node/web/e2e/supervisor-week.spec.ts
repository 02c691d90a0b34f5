import { checkScreen, expect, type Schemas, test } from "./support";
import { reportsPage } from "./support/reports";
import { controls } from "./support/settings";
import { NOON_ZONE, yesterday } from "./support/time";

test.use({ timezoneId: NOON_ZONE });

const ticket = (tag: string, start: number, index: number) => ({
  external_id: `ticket-${index}`,
  contact: { id: `customer-${index}`, fields: { name: "Ann Lee" } },
  agent: "Mia Berg",
  queue: "Support",
  channel: "web_chat",
  tags: [tag],
  started_at_ms: start,
  closed_at_ms: start + 60_000,
  messages: [{ author: "customer", at_ms: start, text: "Where is my order?" }],
});

test("reports show each row's change and the busiest hour", async ({ workspace, sue, open }) => {
  const starts = [yesterday(9), yesterday(9) + 60_000, yesterday(14), yesterday(9 - 24 * 8), yesterday(10 - 24 * 8)];
  await workspace.import(starts.map((start, index) => ticket("refund", start, index)));
  const page = await open(sue, "/reports/tags?period=7d");
  const reports = reportsPage(page);
  await expect(reports.row("refund").getByRole("cell").first()).toHaveText("3+50%");
  await expect(reports.table.getByRole("button", { name: "Hold time" })).toHaveCount(0);
  await expect(reports.table.getByRole("button", { name: "Resolution time" })).toBeVisible();
  await checkScreen(page, "reports-tags");
  await reports.choose("Columns", "All columns");
  await expect(reports.table.getByRole("button", { name: "Hold time" })).toHaveCount(1);

  await reports.goTo("Busiest times");
  const weekday = new Date(yesterday(9)).toLocaleString("en-US", { weekday: "long", timeZone: NOON_ZONE });
  await expect(page.getByText(/^The busiest hour/)).toHaveText(new RegExp(`${weekday}\\D+9\\sAM`));
  await checkScreen(page, "reports-busiest-times");
});

test("a supervisor merges a tag into another", async ({ workspace, sue, open }) => {
  const [id] = await workspace.import([ticket("wholesale", yesterday(9), 0)]);
  await sue.post("/v1/views", { name: "Trade", filter: { tag: "wholesale" }, shared: true });
  const tagged = async () =>
    (await sue.get<{ conversations: unknown[] }>("/v1/conversations?status=resolved&tag=wholesale")).conversations;
  await expect.poll(tagged).toHaveLength(1);
  const page = await open(sue, "/settings/tags/edit?name=wholesale");
  const { button, option, link } = controls(page);
  await button("More actions").click();
  await page.getByRole("menuitem", { name: "Merge into another tag" }).click();
  await page.getByRole("button", { name: /Tag to keep/ }).click();
  await option("shipping").click();
  await checkScreen(page, "merge-tag");
  await button("Merge").click();
  await expect(link("shipping")).toBeVisible();
  await expect(link("wholesale")).toHaveCount(0);
  expect(await sue.get(`/v1/conversations/${id}`)).toMatchObject({ tags: ["shipping"], status: "resolved" });
  const { views } = await sue.get<Schemas["ViewList"]>("/v1/views");
  expect(views.find(({ name }) => name === "Trade")?.filter).toEqual({ tag: "shipping" });
});

test("a search without results leads to a new article", async ({ workspace, sue, open }) => {
  await workspace.admin.put("/resources/help_center/default", { title: { en: "Help" }, published: true });
  // This also updates the node's copy of the settings.
  await workspace.admin.get("/knowledge/help-center");
  await fetch(`${workspace.url}/help/${workspace.id}/en/search?q=Samovar+warranty`);
  const report = () => workspace.admin.get("/knowledge/failed-searches");
  await expect.poll(report, { timeout: 30_000 }).toMatchObject({ total: 1 });
  const page = await open(sue, "/knowledge/failed-searches");
  const row = page.getByRole("row", { name: /samovar warranty/ });
  await expect(row.getByRole("cell").nth(1)).toHaveText("1");
  await checkScreen(page, "failed-searches");
  await row.getByRole("link", { name: "Write an article" }).click();
  await expect(page).toHaveURL(/articles\/new\?title=samovar/);
});
