// Sending later, tickets without a message, splitting, changing the customer and required fields.

import { checkScreen, expect, type Page, type Schemas, type Staff, test } from "./support";
import { agentInbox } from "./support/inbox";

const QUESTION = { subject: "Broken teapot", text: "The lid arrived cracked." };
const file = (name: string) => ({ name, mimeType: "text/plain", buffer: Buffer.from(`Content of ${name}`) });

function screen(page: Page) {
  const ui = agentInbox(page);
  const card = ui.log.getByRole("article", { name: "Scheduled reply" });
  return {
    ...ui,
    card,
    onCard: (name: string) => card.getByRole("button", { name, exact: true }).click(),
    choose: (name: string | RegExp) => page.getByRole("menuitem", { name }).click(),
    async sendLater(text: string, time: string) {
      await ui.editor().fill(text);
      await ui.button("More ways to send").click();
      await page.getByRole("menuitem", { name: time }).click();
    },
    async pickContact(label: RegExp, name: string) {
      await ui.dialog.getByRole("button", { name: label }).click();
      await page.keyboard.type(name);
      await ui.option(name).click();
      await expect(ui.dialog).toHaveCount(1);
    },
  };
}

/** Moves a conversation's scheduled reply to a few seconds from now. The browser offers only whole minutes. */
async function bringForward(author: Staff, id: string, delayMs: number) {
  const path = `/v1/conversations/${id}/scheduled-replies`;
  const [reply] = (await author.get<Schemas["ScheduledReplyList"]>(path)).replies;
  await author.put(`${path}/${reply?.id}`, {
    body: reply?.body,
    email: reply?.email,
    send_at_ms: Date.now() + delayMs,
  });
}

test("a scheduled chat reply is edited, held when the customer writes, sent and canceled", async ({
  workspace,
  mia,
  open,
}) => {
  const chat = await workspace.chat("Ann Lee", "Is the kettle in stock?");
  await mia.accept(chat.id);
  const ui = screen(await open(mia, chat.path));
  await ui.sendLater("It arrives on Monday.", "Tomorrow");
  await expect(ui.card).toContainText(/Scheduled for .*It arrives on Monday\./);
  await expect(ui.editor()).toHaveText("");
  await ui.onCard("Edit");
  await expect(ui.editor()).toHaveText("It arrives on Monday.");
  await expect(ui.card).toHaveCount(0);
  await ui.editor().fill("It arrives on Tuesday.");
  await ui.editor().press("Enter");
  await expect(ui.card).toContainText("Tuesday");
  expect(await chat.messages()).toEqual(["Is the kettle in stock?"]);

  await chat.send("The blue one, I mean.");
  await expect(ui.card).toContainText("On hold, because Ann Lee wrote first");
  await expect
    .poll(async () => JSON.stringify(await mia.get("/v1/me/notifications")))
    .toContain("scheduled_reply_stopped");
  await checkScreen(ui.page, "scheduled-held");
  await ui.onCard("Send now");
  await expect(ui.card).toHaveCount(0);
  expect((await chat.messages()).at(-1)).toBe("It arrives on Tuesday.");

  await ui.sendLater("Did it arrive?", "Next week");
  await ui.onCard("Cancel reply");
  await expect(ui.editor()).toHaveText("Did it arrive?");
  await expect(ui.card).toHaveCount(0);
});

test("a canceled email returns to the draft with its formatting and recipients", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ ...QUESTION, cc: "boss@example.org" });
  await mia.update(email.id, { assignee: await mia.id() });
  await mia.post(`/v1/conversations/${email.id}/scheduled-replies`, {
    send_at_ms: Date.now() + 3_600_000,
    body: { text: "For **you** only.", media_type: "text/markdown" },
    email: { to: [{ address: email.from }] },
  });
  const ui = screen(await open(mia, email.path));
  await ui.onCard("Cancel reply");
  await expect(ui.editor().locator("strong")).toHaveText("you");
  await ui.editor().press("Control+Enter");
  expect((await workspace.mailbox.receive(email.from, "only.")).cc).toBeUndefined();
});

test("editing or canceling a scheduled email loses nothing", async ({ workspace, mia, open }) => {
  const png = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";
  const image = { name: "lid.png", mimeType: "image/png", buffer: Buffer.from(png, "base64") };
  const email = await workspace.email({ ...QUESTION, cc: "boss@example.org" });
  const scheduled = async () =>
    (await mia.get<Schemas["ScheduledReplyList"]>(`/v1/conversations/${email.id}/scheduled-replies`)).replies;
  const ui = screen(await open(mia, email.path));
  await ui.button("Remove boss@example.org").click();
  await ui.editor().pressSequentially("A **new** lid for 5_000 yen: ");
  await ui.pane.locator("input[type=file][accept]").setInputFiles(image);
  await ui.pane.locator("input[type=file]:not([accept])").setInputFiles(file("送り状 1.txt"));
  await ui.button("More ways to send").click();
  await ui.choose("Tomorrow");
  await expect(ui.card).toContainText("1 file");
  const [first] = await scheduled();

  await ui.onCard("Edit");
  await expect(ui.editor().locator("strong")).toHaveText("new");
  await expect(ui.editor()).toContainText("5_000 yen");
  await expect(ui.editor().getByRole("img", { name: image.name })).toHaveJSProperty("naturalWidth", 1);
  await expect(ui.card).toHaveCount(0);
  await checkScreen(ui.page, "scheduled-edit");
  await ui.button("Schedule").click();
  await expect(ui.card).toContainText("1 file");
  expect(await scheduled()).toMatchObject([{ send_at_ms: first?.send_at_ms }]);

  await ui.onCard("Cancel reply");
  await expect(ui.button("Remove 送り状 1.txt")).toBeVisible();
  await ui.editor().press("Control+Enter");
  const sent = await workspace.mailbox.receive(email.from, "5_000 yen");
  expect(sent.recipients).toEqual([email.from]);
  expect(sent.attachments.map(({ filename }) => filename).toSorted()).toEqual(["lid.png", "送り状 1.txt"]);
});

test("scheduling a reply leaves a conversation pending", async ({ workspace, mia, open }) => {
  const email = await workspace.email(QUESTION);
  await mia.update(email.id, { assignee: await mia.id() });
  await mia.update(email.id, { status: "pending" });
  const ui = screen(await open(mia, email.path));
  await ui.sendLater("Did the new lid arrive?", "Tomorrow");
  await expect(ui.card).toBeVisible();
  expect(await mia.get(`/v1/conversations/${email.id}`)).toMatchObject({ status: "pending" });
  await bringForward(mia, email.id, 2000);
  await workspace.mailbox.receive(email.from, "Did the new lid arrive?");
});

test.describe("on three nodes", () => {
  test.use({ nodes: 3 });

  test("a scheduled email leaves once, with its file, although the tab is closed and the leader dies", async ({
    workspace,
    mia,
    open,
  }) => {
    const email = await workspace.email(QUESTION);
    const ui = screen(await open(mia, email.path));
    await ui.pane.locator("input[type=file]:not([accept])").setInputFiles(file("label.txt"));
    await expect(ui.pane.locator("[aria-busy=false]", { hasText: "label.txt" })).toBeVisible();
    await ui.sendLater("A new lid is on its way.", "Pick a date");
    await ui.submit("Schedule");
    await expect(ui.card).toContainText(/To: paula\.marsh@example\.org.*1 file/);
    await checkScreen(ui.page, "scheduled-email");
    await ui.page.close();

    await bringForward(mia, email.id, 2000);
    await (await workspace.leader()).kill();
    const sent = await workspace.mailbox.receive(email.from, "A new lid");
    expect(sent.attachments.map(({ filename }) => filename)).toEqual(["label.txt"]);
    expect(await mia.messages(email.id)).toEqual([expect.any(String), "A new lid is on its way."]);
  });
});

test("an agent logs a call, and the customer hears nothing until the reply", async ({ workspace, mia, open }) => {
  await workspace.load(`[[automation_rule]]
    name = "thanks"
    title = "Thanks"
    trigger = { type = "conversation_created" }
    actions = [{ type = "reply", text = "We have your request." }]`);
  const addresses = [{ channel: "email", address: "otto@example.org" }];
  await mia.post("/v1/contacts", { fields: { name: "Otto Falk" }, add_addresses: addresses });
  const ui = screen(await open(mia));
  await ui.page.getByRole("button", { name: "New conversation" }).click();
  await ui.dialog.getByRole("tab", { name: "Log a ticket" }).click();
  await ui.pickContact(/^Contact/, "Otto");
  await ui.dialog.getByRole("textbox", { name: "Subject" }).fill("Wholesale prices");
  await ui.dialog.getByRole("textbox", { name: "Internal note" }).fill("He called, and wants a price list.");
  await expect(ui.dialog).toContainText("it goes to otto@example.org");
  await checkScreen(ui.page, "ticket-dialog");
  await ui.submit("Create ticket");

  await expect(ui.log).toContainText("He called, and wants a price list.");
  await expect(ui.pane).toContainText("Otto Falk cannot see it");
  await checkScreen(ui.page, "ticket");
  await ui.send("Here is the price list.");
  const reply = await workspace.mailbox.receive("otto@example.org", "Here is the price list.");
  expect(workspace.mailbox.emails).toEqual([reply]);
  expect(reply.subject).toBe("Wholesale prices");
  await expect(ui.pane).not.toContainText("cannot see it");
});

test.describe("with only the widget", () => {
  test("a ticket can be logged for a new contact, and an administrator is led to the channels", async ({
    workspace,
    ada,
    open,
  }) => {
    const { channels } = await ada.get<{ channels: { name: string }[] }>("/v1/channels");
    for (const { name } of channels) await workspace.admin.delete(`/resources/channel/${name}`);
    const ui = screen(await open(ada, "/inbox/mine", { account: true }));
    await ui.page.getByRole("button", { name: "New conversation" }).click();
    await expect(ui.dialog.getByRole("tab", { name: "Log a ticket", selected: true })).toBeVisible();
    await ui.dialog.getByRole("tab", { name: "Write to a customer" }).click();
    await expect(ui.dialog.getByRole("link", { name: "Connect a channel" })).toBeVisible();
    await ui.dialog.getByRole("tab", { name: "Log a ticket" }).click();
    await ui.dialog.getByRole("button", { name: "New contact" }).click();
    const contact = ui.page.getByRole("dialog", { name: "New contact" });
    await contact.getByRole("textbox", { name: "Name" }).fill("Walter Inn");
    await contact.getByRole("button", { name: "Create" }).click();
    await expect(contact).toHaveCount(0);
    await ui.dialog.getByRole("textbox", { name: "Internal note" }).fill("Came by the shop.");
    await ui.submit("Create ticket");
    await expect(ui.log).toContainText("Came by the shop.");
    await expect(ui.button("Resolve")).toBeVisible();
  });
});

test("an email moves to a new conversation, in which the thread continues", async ({ workspace, mia, open }) => {
  const first = await workspace.email(QUESTION);
  await mia.update(first.id, { assignee: await mia.id() });
  const attachments = [{ filename: "invoice.txt", content: "100 yen" }];
  const again = { subject: "Re: Broken teapot", inReplyTo: first.messageId };
  const second = await workspace.deliverEmail({ ...again, text: "Also, I was charged twice.", attachments });
  const ui = screen(await open(mia, first.path));
  const message = ui.log.getByRole("article").filter({ hasText: "invoice.txt" });
  await expect.poll(async () => JSON.stringify(await mia.entries(first.id))).toMatch(/"kind":"file".*invoice\.txt/);
  await message.getByRole("button", { name: "Message actions" }).click();
  await ui.choose("Split into a new conversation");
  await ui.dialog.getByRole("textbox", { name: "Subject" }).fill("Double charge");
  await checkScreen(ui.page, "split-dialog");
  await ui.submit("Split");

  await expect(ui.log.getByRole("link", { name: `#${first.number} Broken teapot` })).toBeVisible();
  await expect(ui.log).toContainText("invoice.txt");
  await expect(ui.log).not.toContainText("cracked");
  await checkScreen(ui.page, "split");
  await ui.send("We refunded the second charge.");
  const reply = await workspace.mailbox.receive(first.from, "We refunded");
  expect(reply.inReplyTo).toBe(second.messageId);
  await workspace.deliverEmail({ subject: "Re: Broken teapot", text: "Thank you!", inReplyTo: reply.messageId });
  await expect(ui.log).toContainText("Thank you!");

  await ui.log.getByRole("link", { name: "Broken teapot" }).click();
  await expect(ui.log.getByRole("link", { name: "Double charge" })).toBeVisible();
  await expect(ui.log).not.toContainText("Thank you!");
});

test("a chat message moves to a new conversation that the rules route", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Is the kettle in stock?");
  await mia.accept(chat.id);
  await chat.send("And can I change my address?");
  const ui = screen(await open(mia, chat.path));
  const message = ui.log.getByRole("article").filter({ hasText: "change my address" });
  await message.hover();
  await message.getByRole("button", { name: "Message actions" }).click();
  await ui.choose("Split into a new conversation");
  await ui.dialog.getByText("Whoever the routing rules choose").click();
  await ui.submit("Split");
  await expect(ui.log).toContainText(/Mia Berg copied a message to #\d+/);
  await expect(ui.offers.getByRole("button", { name: "Accept" })).toBeVisible();
});

test("a conversation under the wrong contact gets the right one, who receives the reply", async ({
  workspace,
  mia,
  open,
}) => {
  const email = await workspace.email(QUESTION);
  await workspace.email({ name: "Otto Falk", subject: "Opening hours", text: "When do you open?" });
  await mia.update(email.id, { assignee: await mia.id() });
  const ui = screen(await open(mia, email.path));
  await ui.act("Change customer");
  await ui.pickContact(/^New customer/, "Otto");
  await expect(ui.dialog.getByRole("textbox")).toHaveValue("otto.falk@example.org");
  await checkScreen(ui.page, "change-customer");
  await ui.submit("Change customer");
  await expect(ui.log).toContainText("Mia Berg changed the customer");
  await expect(ui.panel).toContainText("Otto Falk");
  await ui.send("A new lid is on its way.");
  const reply = await workspace.mailbox.receive("otto.falk@example.org", "A new lid");
  expect(reply.recipients).toEqual(["otto.falk@example.org"]);
});

test("an agent undoes a change of customer", async ({ workspace, mia, open }) => {
  const email = await workspace.email(QUESTION);
  await workspace.email({ name: "Otto Falk", subject: "Opening hours", text: "When do you open?" });
  await mia.update(email.id, { assignee: await mia.id() });
  const ui = screen(await open(mia, email.path));
  await ui.act("Change customer");
  await ui.pickContact(/^New customer/, "Otto");
  await expect(ui.dialog).toContainText("signed attributes that Paula Marsh gave in this conversation are removed");
  await ui.submit("Change customer");
  await expect(ui.panel).toContainText("Otto Falk");
  await ui.undo();
  await expect(ui.panel).toContainText("Paula Marsh");
  await ui.send("A new lid is on its way.");
  expect((await workspace.mailbox.receive(email.from, "A new lid")).recipients).toEqual([email.from]);
});

test.describe("required fields", () => {
  test.use({
    tenantExtra: `[[conversation_field]]
      name = "product"
      choices = ["Tea", "Teaware"]
      required = true
      [[macro]]
      name = "done"
      title = "Finish"
      actions = [{ type = "set_status", status = "resolved" }]`,
  });

  test("are asked for when resolving by hand, by macro and in bulk", async ({ workspace, mia, open }) => {
    const emails = [];
    for (const subject of ["First", "Second", "Third", "Fourth"]) {
      const email = await workspace.email({ ...QUESTION, subject });
      await mia.update(email.id, { assignee: await mia.id() });
      emails.push(email);
    }
    const [byHand = "", byMacro = "", empty = "", filled = ""] = emails.map(({ id }) => id);
    await mia.update(filled, { fields: { product: "Tea" } });
    const ui = screen(await open(mia, emails[0]?.path));
    async function choose(product: string) {
      await ui.dialog.getByRole("button", { name: /Product/ }).click();
      await ui.page.getByRole("option", { name: product, exact: true }).click();
    }
    const expectResolved = (id: string, values: object) =>
      expect.poll(() => mia.conversation(id)).toMatchObject({ status: "resolved", ...values });

    await ui.button("Resolve").click();
    await choose("Teaware");
    await checkScreen(ui.page, "required-resolve");
    await ui.submit("Resolve");
    await expectResolved(byHand, { fields: { product: "Teaware" } });

    await workspace.load('[[queue]]\nname = "Support"\nrequires_disposition = true');
    await ui.select("Second");
    await expect(ui.pane).toContainText("Second");
    await ui.button("Macros").click();
    await ui.option("Finish").click();
    await choose("Tea");
    await ui.dialog.getByText("Refunded", { exact: true }).click();
    await ui.submit("Save and resolve");
    await expectResolved(byMacro, { fields: { product: "Tea" }, disposition: "Refunded" });

    await expect(ui.rows).toHaveCount(2);
    await ui.page.getByRole("checkbox", { name: "Select all", disabled: false }).press("Space");
    await ui.page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "Resolve" }).click();
    await expect(ui.dialog).toContainText("2 conversations need these values");
    await choose("Teaware");
    await ui.dialog.getByText("Answered", { exact: true }).click();
    await checkScreen(ui.page, "required-bulk");
    await ui.submit("Save and resolve");
    await expectResolved(empty, { fields: { product: "Teaware" }, disposition: "Answered" });
    await expectResolved(filled, { fields: { product: "Tea" }, disposition: "Answered" });
  });
});
