// Small tasks that agents know from other help desks, and the ways out of dead ends.

import { CHROMIUM, checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { agentInbox } from "./support/inbox";

test.use({ launchOptions: { executablePath: CHROMIUM }, permissions: ["clipboard-read", "clipboard-write"] });

test("an agent finds an early message, links to it and quotes it", async ({ workspace, mia, ken, open, page }) => {
  const chat = await workspace.chat("Ann Lee", "My order number is 4711.");
  await mia.accept(chat.id);
  for (let line = 0; line < 70; line++) await mia.send(chat.id, `Checking, step ${line}`);
  const ui = agentInbox(await open(mia, chat.path, { page }));
  const first = ui.log.getByRole("article").filter({ hasText: "4711" });
  await expect(ui.log).toContainText("step 69");
  await expect(first).toHaveCount(0);

  await ui.act("Find a message or file");
  await expect(ui.dialog).toContainText("This conversation has no files");
  await ui.dialog.getByRole("combobox").fill("ORDER");
  await expect(ui.option("My order number")).toBeVisible();
  await checkScreen(page, "find-in-conversation", { sizes: [PHONE, DESKTOP] });
  await ui.option("My order number").click();
  await expect(first).toBeFocused();
  await expect(first).toBeInViewport();

  const choose = async (name: string) => {
    await first.getByRole("button", { name: "Message actions" }).click();
    await page.getByRole("menuitem", { name }).click();
  };
  await choose("Copy link to message");
  const link = new URL(await page.evaluate(() => navigator.clipboard.readText()));
  await choose("Quote in reply");
  await expect(ui.editor()).toBeFocused();
  await ui.keys.type("Found it.\n");
  await expect.poll(chat.messages).toContain("> My order number is 4711.\n\nFound it.");

  const colleague = await open(ken);
  await colleague.goto(link.href);
  await expect(agentInbox(colleague).log.getByRole("article").filter({ hasText: "4711" }).first()).toBeFocused();
});

test("an agent turns off sending with Enter", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.log.focus();
  await ui.keys.press("?");
  await ui.dialog.getByText("Send with Enter").click();
  await ui.keys.press("Escape");
  await ui.editor().pressSequentially("One\nTwo");
  await ui.keys.press("Control+Enter");
  await expect.poll(chat.messages).toEqual(["Hello?", "One\nTwo"]);
});

test("a supervisor creates a tag in place, and changes priorities in bulk", async ({ workspace, sue, open }) => {
  const email = await workspace.email({ subject: "Invoice", text: "Where is it?" });
  const ui = agentInbox(await open(sue, `/inbox/all/${email.number}`));
  await ui.panel.getByRole("button", { name: "Add tag" }).click();
  await ui.keys.type("recall");
  await ui.option("Create “recall”").click();
  await expect.poll(async () => (await sue.conversation(email.id)).tags).toEqual(["recall"]);
  await ui.keys.press("Escape");
  await ui.page.getByRole("alertdialog").getByRole("button", { name: "Dismiss" }).click();

  const priority = async () => (await sue.conversation(email.id)).priority;
  await ui.page.getByRole("checkbox", { name: "Select all", disabled: false }).press("Space");
  await ui.page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "More" }).click();
  await checkScreen(ui.page, "bulk-more", { sizes: [DESKTOP] });
  await ui.page.getByRole("menuitem", { name: "Urgent" }).click();
  await expect.poll(priority).toBe(9);
  await ui.undo();
  await expect.poll(priority).toBe(5);
});

test("an agent at capacity sees the limit, and who can change it", async ({ workspace, mia, open }) => {
  await workspace.load(`[[agent]]
    name = "Mia Berg"
    role = "shared_inbox_agent"
    queues = ["Support"]
    can_self_assign = true
    capacity = { channels = { web_chat = { concurrent_max = 1 } } }`);
  await mia.accept((await workspace.chat("Ann Lee", "Hello?")).id);
  const ui = agentInbox(await open(mia, (await workspace.chat("Bob Ray", "Anyone?")).path));
  await ui.button("Assign to me").click();
  await expect(ui.page.getByText(/^You are at capacity\. Resolve/)).toBeVisible();
  await ui.status.click();
  await expect(ui.page.getByText(/^You are at capacity for Live chat.*Ask Ada Novak/)).toBeVisible();
  await checkScreen(ui.page, "at-capacity", { sizes: [DESKTOP] });
});

test("an inbox without channels says so", async ({ workspace, mia, ada, open }) => {
  for (const name of ["widget/shop", "channel/support", "channel/whatsapp", "channel/sms"])
    await workspace.admin.request("DELETE", `/resources/${name}`);
  await expect((await open(mia)).getByText("Customers cannot reach you yet. Ask Ada Novak")).toBeVisible();
  const page = await open(ada, "/inbox/all", { account: true });
  await expect(page.getByText("No channel is connected")).toBeVisible();
  await checkScreen(page, "no-channel");
  await page.getByRole("link", { name: "Connect a channel" }).click();
  await expect(page).toHaveURL("/settings/channels");
});

test("a view lists the conversations that an agent follows", async ({ workspace, mia, open }) => {
  await workspace.email({ name: "Otto Falk", subject: "Opening hours", text: "When do you open?" });
  const email = await workspace.email({ subject: "Invoice", text: "Where is it?" });
  const ui = agentInbox(await open(mia, `/inbox/following/${email.number}`));
  await expect(ui.page.getByText("No followed conversations")).toBeVisible();
  await ui.act("Follow");
  await expect(ui.rows).toHaveText([/Invoice/]);
  await expect(ui.page.getByRole("link", { name: "Following 1" })).toBeVisible();
  await ui.act("Unfollow");
  await expect(ui.rows).toHaveCount(0);
});
