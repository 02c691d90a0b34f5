import { checkScreen, DESKTOP, expect, type Locator, type Page, PHONE, seedInbox, test } from "./support";
import { agentInbox } from "./support/inbox";

const widthOf = async (element: Locator) => Math.round((await element.boundingBox())?.width ?? 0);

/** Returns the visible links of views that are shortened or reach beyond their row. */
const cutViews = (page: Page) =>
  page.locator("[data-view]:visible").evaluateAll((links) =>
    links
      .filter((link) => {
        const end = link.parentElement?.getBoundingClientRect().right ?? 0;
        const isShortened = [...link.querySelectorAll("span")].some((part) => part.scrollWidth > part.clientWidth);
        return isShortened || link.getBoundingClientRect().right > end + 1;
      })
      .map((link) => link.textContent),
  );

test("the conversation gets most of the window, and the panes can be resized", async ({ workspace, mia, open }) => {
  const { featured } = await seedInbox(workspace);
  const ui = agentInbox(await open(mia, featured.path));
  const { page } = ui;
  await expect(ui.panel.getByRole("link", { name: "Brewing gyokuro" })).toBeVisible();
  const initial = await widthOf(ui.pane);
  expect(initial).toBeGreaterThan(DESKTOP.width * 0.55);
  const views = page.getByRole("navigation", { name: "Views" }).getByRole("link");
  await expect(views).toHaveText([/^Mine \d/, /^Unassigned \d/, /^All \d/, "Mentions 1"]);
  const subject = ui.rows.getByText("Teapot arrived with a cracked lid");
  expect(
    await subject.evaluate((text) => text.scrollWidth <= text.clientWidth && text.scrollHeight <= text.clientHeight),
  ).toBe(true);
  await checkScreen(page, "layout", { sizes: [DESKTOP] });
  await page.getByRole("button", { name: "More views" }).click();
  await checkScreen(page, "layout-views", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");

  const list = page.getByRole("separator", { name: "Width of the list" });
  const { x = 0 } = (await list.boundingBox()) ?? {};
  await page.mouse.move(x + 3, 500);
  await page.mouse.down();
  await page.mouse.move(x + 103, 500, { steps: 4 });
  await page.mouse.up();
  const details = page.getByRole("separator", { name: "Width of the details" });
  await details.press("ArrowLeft");
  await expect(details).toHaveAttribute("aria-valuenow", "288");
  await page.reload();
  await expect(ui.panel).toBeVisible();
  await expect.poll(() => widthOf(ui.pane)).toBe(initial - 116);

  await page.getByRole("button", { name: "Show views" }).click();
  await expect(views.filter({ hasText: "Resolved" })).toBeVisible();
  for (const handle of [list, details]) await handle.press("End");
  await expect.poll(() => widthOf(ui.pane)).toBe(400);
  await list.dblclick();
  await details.press("Enter");
  await page.getByRole("button", { name: "Hide views" }).click();
  await expect.poll(() => widthOf(ui.pane)).toBe(initial);
});

test("the views take one row, in the order that the user chooses", async ({ workspace, mia, open }) => {
  await seedInbox(workspace);
  for (const name of ["Open emails", "Open work"])
    await mia.post("/v1/views", {
      name,
      filter: { status: "open", ...(name === "Open emails" && { channel: "email" }) },
    });
  const page = await open(mia, "/inbox/all");
  const views = page.getByRole("navigation", { name: "Views" }).getByRole("link");
  await expect(views).toHaveText([/^Mine/, /^Unassigned/, /^All/, /^Mentions/]);
  const tops = await views.evaluateAll((links) => links.map((link) => link.getBoundingClientRect().top));
  expect(new Set(tops).size).toBe(1);
  await agentInbox(page).openView("Open work");
  await expect(views.last()).toHaveAttribute("aria-current", "page");
  await expect.poll(() => cutViews(page)).toEqual([]);

  await page.getByRole("button", { name: "View options" }).click();
  await page.getByRole("menuitem", { name: "Reorder views" }).click();
  for (const name of ["Unassigned", "Open work"]) await page.getByRole("button", { name: `Move ${name} up` }).click();
  await checkScreen(page, "view-order");
  await page.reload();
  await expect(views.first()).toHaveText(/^Unassigned/);
  await page.getByRole("button", { name: "More views" }).click();
  const saved = page.getByRole("dialog", { name: "Views" }).getByRole("link", { name: /^Open / });
  await expect(saved).toHaveText([/^Open work/, /^Open emails/]);

  const japanese = await open(mia, "/inbox/all", { locale: "ja-JP" });
  await expect(japanese.getByRole("link", { name: /^すべて \d/ })).toBeVisible();
  await checkScreen(japanese, "views-ja", { sizes: [DESKTOP] });
  await japanese.goto("/inbox/mentions");
  await japanese.getByRole("separator").first().press("Home");
  await expect(japanese.locator("[data-view=mentions]")).toBeVisible();
  await expect.poll(() => cutViews(japanese)).toEqual([]);
});

test("an email team sorts, selects and reads in the table", async ({ workspace, mia, open }) => {
  await workspace.load('sla = [{ name = "Standard", first_response = "4h" }]');
  const { featured } = await seedInbox(workspace);
  const ui = agentInbox(await open(mia, `/inbox/all/${featured.number}`));
  const { page } = ui;
  await page.getByRole("button", { name: "Show as a table" }).click();
  const table = page.getByRole("table", { name: "Conversations" });
  const rows = table.getByRole("row").filter({ has: page.getByRole("link") });
  await expect(rows.filter({ hasText: "Teapot arrived" })).toContainText(/Paula Marsh.*Mia Berg.*High/);
  await checkScreen(page, "table", { sizes: [DESKTOP, { width: 1000, height: 800 }, PHONE] });

  const priority = table.getByRole("columnheader", { name: "Priority" });
  await priority.getByRole("button").press("Enter");
  await expect(priority).toHaveAttribute("aria-sort", "descending");
  await expect(rows.first()).toContainText("Urgent");
  await expect(priority.getByRole("button")).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(rows.last()).toContainText("Urgent");

  await page.reload();
  await expect(rows.last()).toContainText("Urgent");
  await page.keyboard.type("jj");
  await expect(rows.nth(1).getByRole("link")).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(ui.log).toBeVisible();
  await expect(table).toBeHidden();
  await checkScreen(page, "table-reading", { sizes: [DESKTOP] });
  await page.getByRole("button", { name: "Back", exact: true }).click();
  await expect(rows.nth(1).getByRole("link")).toBeFocused();

  await page.keyboard.press("x");
  await rows
    .nth(3)
    .getByRole("checkbox")
    .click({ modifiers: ["Shift"] });
  await expect(page.getByText("3 selected")).toBeVisible();
  await checkScreen(page, "table-bulk", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");
  await rows.filter({ hasText: "Teapot arrived" }).getByRole("checkbox").click();
  await page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "Resolve" }).click();
  await expect.poll(async () => (await mia.conversation(featured.id)).status).toBe("resolved");
});

test("the table renders only the rows in view, and loads more as it scrolls", async ({ workspace, mia, open }) => {
  for (let n = 1; n <= 70; n++) await workspace.deliverMessage({ from: `+1555555${1000 + n}`, text: `Question ${n}.` });
  const page = await open(mia, "/inbox/unassigned?sort=started&order=asc");
  await page.getByRole("button", { name: "Show as a table" }).click();
  const links = page.getByRole("table").getByRole("link");
  await links.first().hover();
  await expect(async () => {
    await page.mouse.wheel(0, 10_000);
    await expect(links.last()).toContainText("Question 70.", { timeout: 300 });
  }).toPass();
  expect(await links.count()).toBeLessThan(30);
});

test("the customer comes first in the side panel, until the agent reorders it", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Cracked lid", text: "Can you replace it?" });
  const { page, panel, dialog } = agentInbox(await open(mia, email.path));
  const order = () => panel.getByRole("region").evaluateAll((all) => all.map(({ ariaLabel }) => ariaLabel).slice(0, 3));
  await expect.poll(async () => (await order()).slice(0, 2)).toEqual(["Contact", "Details"]);

  await panel.getByRole("button", { name: "Reorder sections" }).click();
  await dialog.getByRole("button", { name: "Move Details up" }).press("Enter");
  await expect(dialog.getByRole("button", { name: "Move Details up" })).toBeFocused();
  await checkScreen(page, "panel-order", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");
  await page.reload();
  await panel.getByRole("button", { name: "Reorder sections" }).click();
  const row = (name: string) => dialog.getByRole("listitem").filter({ hasText: name });
  await row("Other conversations").dragTo(row("Details"), { targetPosition: { x: 100, y: 3 }, steps: 5 });
  await dialog.getByRole("button", { name: "Done" }).click();
  await expect.poll(order).toEqual(["Other conversations", "Details", "Contact"]);

  await panel.getByRole("button", { name: "Reorder sections" }).click();
  await dialog.getByRole("button", { name: "Restore default" }).click();
  await expect(dialog.getByRole("listitem").first()).toHaveText("Contact");
});

test("an SLA breach and its effects are one line, and a distant deadline is not in the row", async ({
  workspace,
  mia,
  open,
}) => {
  await workspace.load(`
    sla = [{ name = "Fast", first_response = "3s", resolution = "8h" }]
    [[automation_rule]]
    name = "escalate"
    title = "Escalate"
    enabled = true
    trigger = { type = "sla_breached" }
    actions = [{ type = "set_priority", priority = 9 }]
  `);
  const chat = await workspace.chat("Ann Lee", "I was charged twice");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await expect(ui.log).toContainText("Rule “Escalate”");
  const lines = ui.log.getByText(/SLA|priority/).filter({ visible: true });
  await expect(lines).toHaveText([/SLA breached/]);
  await expect(ui.rows).toContainText("overdue");
  await checkScreen(ui.page, "timeline");
  await ui.log
    .getByRole("button", { name: /more update/ })
    .last()
    .click();
  await expect(lines).toContainText([/SLA breached/, /set the priority to Urgent/, /Rule “Escalate”/]);
  await checkScreen(ui.page, "timeline-expanded", { sizes: [DESKTOP] });

  await ui.send("Let me check.");
  await expect(ui.pane.locator("header").first()).toContainText("Resolution");
  await expect(ui.rows).not.toContainText(/left|overdue/);
});
