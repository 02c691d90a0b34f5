// Working through the conversation list.

import type { Page } from "@playwright/test";
import { CHROMIUM, checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { agentInbox } from "./support/inbox";

test.use({ launchOptions: { executablePath: CHROMIUM } });

async function inBulk(page: Page, action: string) {
  await page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: action, exact: true }).click();
}

test("an agent stars from a row, the header and in bulk, and merges a selection", async ({ workspace, mia, open }) => {
  await workspace.email({ subject: "Invoice", text: "Where is it?" });
  await workspace.email({ subject: "Receipt", text: "Any news?" });
  const ui = agentInbox(await open(mia, "/inbox/unassigned"));
  const stars = ui.rows.getByRole("img", { name: "Starred" });
  await ui.rows.filter({ hasText: "Receipt" }).hover();
  await ui.page.getByRole("button", { name: "Star", exact: true }).click();
  await expect(stars).toHaveCount(1);
  await ui.select("Receipt");
  await ui.button("Remove star").click();
  await expect(stars).toHaveCount(0);

  await ui.keys.press("Shift+X");
  await inBulk(ui.page, "Star");
  await expect(stars).toHaveCount(2);
  await inBulk(ui.page, "Merge 2 conversations");
  await expect(ui.dialog.getByRole("radio")).toHaveCount(2);
  await checkScreen(ui.page, "bulk-merge", { sizes: [DESKTOP] });
  await ui.submit("Merge");
  await ui.openView("Starred");
  await expect(ui.rows).toHaveText([/Invoice/]);
});

test("an agent marks all as read, and filters what they viewed by date", async ({ workspace, mia, sue, open }) => {
  const invoice = await workspace.email({ subject: "Invoice", text: "Where is it?" });
  await workspace.email({ name: "Otto Falk", subject: "Opening hours", text: "When do you open?" });
  const ui = agentInbox(await open(mia, "/inbox/unassigned"));
  const unread = ui.rows.filter({ hasText: "Unread" });
  await expect(unread).toHaveCount(2);
  await ui.page.getByRole("button", { name: "View options" }).click();
  await ui.page.getByRole("menuitem", { name: "Mark all as read" }).click();
  await expect(unread).toHaveCount(0);

  await ui.select("Opening hours");
  await expect(ui.log).toContainText("When do you open?");
  await ui.select("Invoice");
  await expect(ui.log).toContainText("Where is it?");
  await ui.openView("Recently viewed");
  await expect(ui.rows).toHaveText([/Invoice/, /Opening hours/]);

  await sue.update(invoice.id, { status: "resolved" });
  await ui.page.getByRole("button", { name: "Filter", exact: true }).click();
  await ui.option("Date resolved").click();
  await checkScreen(ui.page, "date-filter", { sizes: [DESKTOP] });
  await ui.page.getByRole("button", { name: "Today", exact: true }).click();
  await expect(ui.rows).toHaveText([/Invoice/]);
  await ui.page.getByRole("button", { name: "Date resolved: Today" }).click();
  await ui.page.getByRole("button", { name: "Yesterday", exact: true }).click();
  await expect(ui.page.getByText("No conversations match these filters")).toBeVisible();
});

test("Drafts shows a draft whose conversation it cannot list", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Prize", text: "You have won." });
  const ui = agentInbox(await open(mia, `/inbox/drafts/${email.number}`));
  await ui.tab("Note");
  await ui.keys.insertText("Is this real?");
  await expect(ui.rows).toHaveCount(1);
  await ui.act("Mark as spam");
  const others = ui.page.getByRole("region", { name: "Other drafts" });
  await expect(others).toContainText("Is this real?");
  await ui.page.goto(`${workspace.url}/inbox/drafts`);
  await expect(others).toBeVisible();
  await checkScreen(ui.page, "other-drafts", { sizes: [PHONE, DESKTOP] });
  await others.getByRole("button", { name: "Discard" }).click();
  await ui.page.getByRole("alertdialog").getByRole("button", { name: "Discard" }).click();
  await expect(ui.page.getByText("No drafts")).toBeVisible();
});

test("Account says who can change an agent's name", async ({ mia, open }) => {
  const page = await open(mia, "/account", { account: true });
  await expect(page.getByText(/To change the name that colleagues see, ask .*Ada/)).toBeVisible();
});
