import { checkScreen, DESKTOP, expect, type Page, test } from "./support";
import { agentInbox } from "./support/inbox";
import { save } from "./support/settings";

const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });
const textbox = (page: Page, name: string) => page.getByRole("textbox", { name, exact: true });

/** Chooses from the last control with this name. A list that allows several choices must be closed afterward. */
async function choose(page: Page, control: string | RegExp, option: string, { multiple = false } = {}) {
  await button(page, control).last().click();
  await page.getByRole("option", { name: option, exact: true }).click();
  if (multiple) await page.keyboard.press("Escape");
  await expect(page.getByRole("listbox")).toHaveCount(0);
}

test("task 43: write a rule, test it on past conversations and see it run", async ({ workspace, ada, open }) => {
  await workspace.email({ name: "Priya Raman", subject: "REFUND for order 1042", text: "I was charged twice." });
  await workspace.email({ name: "Jonas Weber", subject: "New address", text: "I am moving." });
  const page = await open(ada, "/automation/rules", { account: true });
  await page.getByRole("link", { name: "New rule" }).click();
  await textbox(page, "Name").fill("Escalate refunds");
  await choose(page, "Add condition", "Subject");
  await button(page, "Create").click();
  await expect(page.getByText("Choose or enter a value.")).toBeVisible();
  await expect(page.getByText("Add at least one action.")).toBeVisible();

  await textbox(page, "Value").pressSequentially("money back\nrefund");
  await choose(page, "Add condition", "Channel");
  await choose(page, /^Value/, "Email", { multiple: true });
  await choose(page, "Add action", "Set priority");
  await choose(page, "Add action", "Add tags");
  await button(page, "Tags").click();
  await page.getByRole("combobox", { name: "Tags" }).fill("escalated");
  await page.getByRole("option", { name: /Create/ }).click();
  await expect(page.getByRole("option", { name: "escalated", selected: true })).toBeVisible();
  await page.keyboard.press("Escape");
  await choose(page, "Add action", "Send reply");
  await textbox(page, "Message to the customer").fill("We are on it, ");
  await choose(page, "Insert variable", "Customer’s name");
  await button(page, "Test on past conversations").click();
  await expect(page.getByText("Matches 1 of 2 recent conversations.")).toBeVisible();
  await expect(page.getByText("We are on it, Priya Raman")).toBeVisible();
  await checkScreen(page, "rule-editor");
  await button(page, "Create").click();
  const row = page.getByRole("row", { name: /Escalate refunds/ });
  await expect(row).toContainText("Subject contains “money back” or “refund” and Channel is Email");

  const email = await workspace.email({ name: "Ann Lee", subject: "Refund, please", text: "The mug is broken." });
  await page.goto(email.path);
  const { log, panel } = agentInbox(page);
  await expect(log).toContainText("Rule “Escalate refunds”: Set priority, Add tags, Send reply");
  await expect(log).toContainText("We are on it, Ann Lee");
  await expect(panel).toContainText("escalated");
  await page.goto("/automation/rules");
  await expect(row.getByRole("cell", { name: "1", exact: true })).toBeVisible();
});

test("start from a template, reorder and disable rules, and find a failure", async ({ workspace, ada, open }) => {
  await workspace.load(`
    [[automation_rule]]
    name = "order"
    title = "Note the order"
    trigger = { type = "conversation_created" }
    actions = [{ type = "add_note", text = "Order {{ field_order }}" }]
  `);
  await workspace.email({ subject: "Hello", text: "Where is my parcel?" });
  const page = await open(ada, "/automation/rules", { account: true });
  await page.getByRole("link", { name: "Recover abandoned carts" }).click();
  await choose(page, "Send from", "Support");
  await choose(page, "Queue for replies", "Support");
  await page.getByText("Advanced settings").click();
  await textbox(page, "CEL expression").fill("event.source = 'shop'");
  await button(page, "Create").click();
  await expect(textbox(page, "CEL expression")).toHaveAccessibleDescription(/use “==” to compare/);
  await checkScreen(page, "rule-event");
  await textbox(page, "CEL expression").clear();
  await button(page, "Create").click();

  const rules = page.getByRole("table").getByRole("link");
  await button(page, "Options for Recover abandoned carts").click();
  await page.getByRole("menuitem", { name: "Move up" }).click();
  await expect(rules).toHaveText([/Recover/, /Note the order.*1 failure/]);
  const toggle = page.getByRole("switch", { name: "Note the order" });
  await page.locator("label", { has: toggle }).click();
  await expect(toggle).not.toBeChecked();
  await checkScreen(page, "rule-list");
  await rules.last().click();
  await expect(page.getByRole("checkbox", { name: "Enabled" })).not.toBeChecked();
  await page.getByRole("link", { name: "Open conversation" }).click();
  await expect(agentInbox(page).log).toContainText("Rule “Note the order”: Add note failed");
});

test("a template acknowledges new email with its number", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/automation/rules", { account: true });
  await page.getByRole("link", { name: "Acknowledge new emails" }).click();
  await button(page, "Create").click();
  await expect(page.getByRole("switch", { name: "Acknowledge new emails" })).toBeChecked();
  const { number } = await workspace.email({ from: "ann@example.org", subject: "Hello", text: "Where is my parcel?" });
  await workspace.mailbox.receive("ann@example.org", `Your reference number is #${number}.`);
});

test("a rule counts business hours", async ({ workspace, ada, open }) => {
  await workspace.load(`
    [[calendar]]
    name = "Office"
    time_zone = "Europe/Berlin"
    weekly = { mon = ["09:00-17:00"] }

    [[automation_rule]]
    name = "overdue"
    title = "Flag overdue replies"
    trigger = { type = "elapsed", since = "customer_message", after = "1d", calendar = "Office" }
    actions = [{ type = "add_note", text = "Overdue" }]
  `);
  const page = await open(ada, "/automation/rules", { account: true });
  const row = page.getByRole("row", { name: /Flag overdue replies/ });
  await expect(row).toContainText("The customer has waited 24 business hours");
  await row.getByRole("link").click();
  await choose(page, /Business hours/, "None (all time counts)");
  await expect(page.getByText("Time outside business hours counts too.")).toBeVisible();
  await choose(page, /Business hours/, "Office");
  await page.getByRole("spinbutton").fill("4");
  await checkScreen(page, "rule-business-hours");
  await save(page);
  await page.goto("/automation/rules");
  await expect(row).toContainText("The customer has waited 4 business hours");
});

test("create a macro, and run macros from the composer and the command menu", async ({ workspace, sue, mia, open }) => {
  await workspace.load(`
    [[macro]]
    name = "done"
    title = "Refund and finish"
    actions = [{ type = "reply", text = "Your refund is on its way." }, { type = "set_status", status = "resolved" }]
  `);
  const settings = await open(sue, "/automation/macros/new");
  await textbox(settings, "Name").fill("Ask for a photo");
  await choose(settings, "Add action", "Send reply");
  await textbox(settings, "Message to the customer").fill("Could you send a photo, {{ customer }}?");
  await choose(settings, "Add action", "Add tags");
  await choose(settings, "Tags", "shipping", { multiple: true });
  await button(settings, "Create").click();
  await expect(settings.getByRole("row", { name: /Ask for a photo/ })).toContainText("Add tags: shipping");
  await checkScreen(settings, "macro-list");

  const email = await workspace.email({ name: "Ann Lee", subject: "Broken mug", text: "It arrived in pieces." });
  const page = await open(mia, email.path);
  const { editor, log, submit } = agentInbox(page);
  await choose(page, "Macros", "Ask for a photo");
  await checkScreen(page, "macro-preview", { sizes: [DESKTOP] });
  await submit("Run and edit reply");
  await expect(editor()).toHaveText("Could you send a photo, Ann Lee?");
  await expect(editor()).toBeFocused();
  await expect(log).toContainText("Mia Berg ran the macro “Ask for a photo”: Add tags");
  await expect(log).not.toContainText("Could you send");
  await checkScreen(page, "macro-done");

  await editor().clear();
  await page.keyboard.press("Escape");
  await page.keyboard.press("Control+k");
  await page.getByRole("dialog").getByRole("combobox").fill("Refund and finish");
  await page.getByRole("menuitem", { name: /^Refund and finish/ }).click();
  await submit("Run and send");
  await expect.poll(() => mia.get(`/v1/conversations/${email.id}`)).toMatchObject({ status: "resolved" });
  await expect
    .poll(() => workspace.mailbox.emails.map(({ text }) => text))
    .toEqual([expect.stringContaining("on its way")]);
});

test("a view with conditions finds email by its routing and its company", async ({ workspace, sue, open }) => {
  await workspace.load(`
    [[rule]]
    name = "Refunds"
    conditions.all = [{ field = "subject", operator = "contains", values = ["refund"] }]
    queues = ["Billing"]
  `);
  await sue.post("/v1/companies", { name: "Acme", domains: ["acme.example"] });
  await workspace.email({ name: "Priya Raman", subject: "Refund for 1042", text: "I was charged twice." });
  await workspace.email({ name: "Nora Lind", from: "nora@acme.example", subject: "Quote", text: "We need 40 mugs." });
  await workspace.email({ name: "Jonas Weber", subject: "New address", text: "I am moving." });
  const page = await open(sue, "/inbox/all");
  const { rows, submit } = agentInbox(page);
  await choose(page, "Filter", "Advanced conditions");
  await choose(page, "Add condition", "Tag");
  await choose(page, /Operator/, "is not set");
  await choose(page, "Add “any of” condition", "Queue");
  await choose(page, /^Value/, "Billing", { multiple: true });
  await choose(page, "Add “any of” condition", "Company");
  await choose(page, /^Value/, "Acme", { multiple: true });
  await checkScreen(page, "view-conditions");
  await submit("Apply");
  await expect(rows).toHaveText([/Nora/, /Priya/]);
  await page.reload();
  await expect(button(page, "Tag is not set and (Queue is Billing or Company is Acme)")).toBeVisible();
  await button(page, "Save view").click();
  await textbox(page, "Name").fill("Money");
  await submit("Save");
  await expect(page.getByRole("link", { name: "Money 2" })).toHaveAttribute("aria-current", "page");
  await expect(rows).toHaveText([/Nora/, /Priya/]);
});

test("a time rule asks before it runs on existing conversations", async ({ workspace, ada, open }) => {
  await workspace.load(`
    [[automation_rule]]
    name = "stale"
    title = "Note stale mail"
    enabled = false
    trigger = { type = "elapsed", since = "created", after = "1s" }
    actions = [{ type = "add_note", text = "This is stale" }]
  `);
  const email = await workspace.email({ subject: "Hello", text: "Where is my parcel?" });
  const page = await open(ada, "/automation/rules", { account: true });
  await page.getByRole("switch", { name: "Note stale mail" }).press("Space");
  await expect(page.getByRole("alertdialog")).toContainText("1 conversation already matches this rule.");
  await checkScreen(page, "rule-backlog");
  await button(page, "Run now").click();
  await expect(page.getByRole("switch", { name: "Note stale mail" })).toBeChecked();
  await page.goto(email.path);
  await expect(agentInbox(page).log).toContainText("This is stale");
});
