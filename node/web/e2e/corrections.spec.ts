// Marking conversations as unread, and correcting what one has written.

import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { checkScreen, expect, test } from "./support";
import { CustomerChat, checkPage, shopPage } from "./support/chat";
import { agentInbox } from "./support/inbox";

function inboxOf(page: Page) {
  const inbox = agentInbox(page);
  const message = (text: string) => inbox.log.getByRole("article").filter({ hasText: text });
  const openMenu = (text: string) => message(text).getByRole("button", { name: "Message actions" }).click();
  const item = (name: string) => page.getByRole("menuitem", { name, exact: true });
  return {
    ...inbox,
    message,
    openMenu,
    item,
    unread: inbox.rows.filter({ hasText: "Unread" }),
    async choose(text: string, name: string) {
      await openMenu(text);
      await item(name).click();
    },
  };
}

test("an agent keeps a conversation unread, and the customer's receipt stays", async ({
  workspace,
  mia,
  ken,
  open,
}) => {
  const ann = await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await mia.accept(ann.id);
  const bob = await workspace.chat("Bob Ray", "Where is my kettle?");
  await mia.accept(bob.id);
  const receipts = async (chat: typeof ann) =>
    (await chat.person.conversation(chat.id)).read.filter(({ reader }) => reader.role === "agent");
  const ui = inboxOf(await open(mia, "/inbox/mine"));
  await expect(ui.unread).toHaveCount(2);

  await test.step("a colleague's reading changes nothing", async () => {
    await ken.post("/v1/conversations/unread", { conversations: [ann.id], unread: false });
    await ui.select("Ann Lee");
    await expect.poll(() => receipts(ann)).toHaveLength(1);
    await expect(ui.unread).toHaveText([/Bob Ray/]);
  });
  const seen = await receipts(ann);

  await test.step("by shortcut, until it is opened again", async () => {
    await ui.log.focus();
    await ui.keys.press("u");
    await expect(ui.unread).toHaveCount(2);
    await ui.page.goto(`${workspace.url}/inbox/mine`);
    await expect(ui.unread).toHaveCount(2);
    expect(await receipts(ann)).toEqual(seen);
    await ui.select("Ann Lee");
    await expect.poll(async () => (await mia.conversation(ann.id)).unread).toBe(false);
  });

  await test.step("on a row, without a receipt", async () => {
    await ui.rows.filter({ hasText: "Bob Ray" }).hover();
    await checkScreen(ui.page, "unread-row");
    await ui.rows.filter({ hasText: "Bob Ray" }).hover();
    await ui.page.getByRole("button", { name: "Mark as read" }).click();
    await expect(ui.unread).toHaveCount(0);
    expect(await receipts(bob)).toEqual([]);
  });

  await test.step("in bulk, and in a saved view", async () => {
    await ui.page.goto(`${workspace.url}/inbox/mine`);
    await ui.page.getByRole("checkbox", { name: "Select all", disabled: false }).press("Space");
    const markUnread = ui.page.getByRole("toolbar").getByRole("button", { name: "Mark as unread" });
    await expect(markUnread).toBeVisible();
    await checkScreen(ui.page, "unread-bulk");
    await markUnread.click();
    await expect(ui.unread).toHaveCount(2);
    await ui.page.getByRole("button", { name: "Clear selection" }).click();
    await ui.page.getByRole("button", { name: "Filter", exact: true }).click();
    await ui.option("Unread").click();
    await ui.page.getByRole("button", { name: "Save view" }).click();
    await ui.dialog.getByRole("textbox", { name: "Name" }).fill("To read");
    await ui.keys.press("Enter");
    const view = ui.page.getByRole("link", { name: /To read/ });
    await expect(view).toContainText("2");
    await ui.select("Bob Ray");
    await expect(ui.rows).toHaveText([/Ann Lee/]);
    await expect(view).toContainText("1");
  });
});

test("an agent edits and unsends a chat message, and an auditor reads the history", async ({
  workspace,
  mia,
  ada,
  page,
  open,
  serve,
}) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("When does my kettle arrive?");
  const id = await mia.accept();
  await mia.send(id, "It arrives on **Monday**", "text/markdown");
  await mia.send(id, "Your code is 4711, Bob");
  const ui = inboxOf(await open(mia, `/conversations/${id}`));
  await expect(chat.transcript).toContainText("4711");

  await ui.choose("Monday", "Edit");
  await expect(ui.editor("Edit message")).toBeFocused();
  await ui.keys.insertText(" or Tuesday");
  await checkScreen(ui.page, "edit-message");
  await ui.editor("Edit message").press("Enter");
  await expect(chat.transcript.locator("li", { hasText: "It arrives on Monday or Tuesday" })).toContainText("Edited");
  await expect(chat.transcript.locator("strong", { hasText: "Monday" })).toBeVisible();
  await expect(ui.message("Tuesday")).toContainText("Edited");

  await ui.choose("4711", "Unsend");
  await checkScreen(ui.page, "unsend");
  await ui.submit("Unsend");
  await expect(chat.transcript.locator(".theirs", { hasText: "Message deleted" })).toBeVisible();
  await expect(ui.message("Message deleted")).toBeVisible();
  await expect(ui.rows).toContainText("Tuesday");
  for (const shown of [chat.transcript, ui.log]) await expect(shown).not.toContainText(/4711|redacted/);
  await checkPage(page, "widget-corrected");
  await ui.openMenu("Tuesday");
  await expect(ui.item("Edit history")).toHaveCount(0);

  const audit = inboxOf(await open(ada, `/conversations/${id}`, { account: true }));
  await expect(audit.message("Message deleted")).toBeVisible();
  await checkScreen(audit.page, "corrected");
  await audit.openMenu("Tuesday");
  await expect(audit.item("Edit")).toHaveCount(0);
  await audit.keys.press("Escape");
  await audit.choose("Message deleted", "Edit history");
  await expect(audit.dialog.getByRole("listitem")).toHaveText([/Original.*Your code is 4711, Bob/, /Deleted/]);
  await checkScreen(audit.page, "edit-history");
});

test("a mention that an edit adds notifies, and a note can be deleted", async ({ workspace, mia, ken, open }) => {
  const chat = await workspace.chat("Ann Lee", "I was charged twice.");
  await mia.accept(chat.id);
  await mia.note(chat.id, "Needs a refund");
  const ui = inboxOf(await open(mia, chat.path));
  await ui.choose("Needs a refund", "Edit");
  await expect(ui.editor("Edit note")).toBeFocused();
  await ui.keys.type(" @Ken");
  await ui.option("Ken Sato").click();
  await ui.button("Save").click();
  await expect(ui.message("Needs a refund @Ken Sato")).toContainText("Edited");
  expect((await ken.get<{ mentions: unknown[] }>("/v1/me/mentions")).mentions).toHaveLength(1);

  await ui.choose("Needs a refund", "Delete");
  await expect(ui.page.getByRole("dialog")).toContainText("got access through a mention in this note keep it");
  await ui.submit("Delete");
  await expect(ui.message("Note deleted")).toBeVisible();
  await expect(ui.log).not.toContainText("refund");
});

test("email says that it cannot be recalled, and an agent asks for a redaction", async ({
  workspace,
  mia,
  sue,
  open,
}) => {
  const email = await workspace.email({ subject: "Login", text: "My password is hunter2" });
  await mia.update(email.id, { assignee: await mia.id() });
  await mia.send(email.id, "Please change it.");
  await workspace.mailbox.receive("paula.marsh@example.org", "Please change it.");
  const ui = inboxOf(await open(mia, email.path));
  await ui.openMenu("Please change it.");
  await expect(ui.item("Edit or unsend")).toBeDisabled();
  await expect(ui.page.getByRole("menu")).toContainText("Email cannot recall a sent message");
  await ui.item("Redact").click();
  await ui.dialog.getByRole("button", { name: /Who to ask/ }).click();
  await expect(ui.page.getByRole("option")).toHaveText(["Ada Novak", "Sue Okafor"]);
  await ui.option("Sue Okafor").click();
  await checkScreen(ui.page, "ask-to-redact");
  await ui.submit("Ask");
  await expect(ui.log).toContainText("@Sue Okafor Please redact");
  await expect(ui.log.getByRole("link", { name: "message in #" })).toHaveAttribute("href", /#message-\d+$/);
  await expect.poll(async () => (await sue.get<{ mentions: unknown[] }>("/v1/me/mentions")).mentions).toHaveLength(1);
});

test("a view is exported, and its deletion undone", async ({ workspace, sue, ada, open }) => {
  await workspace.chat("=Ann Lee", "Do you ship to Norway?");
  await workspace.email({ subject: "Invoice", text: "Where is it?" });
  const { id } = await sue.post<{ id: string }>("/v1/views", { name: "Chats", filter: { channel: "web_chat" } });
  const ui = inboxOf(await open(sue, `/inbox/${id}`));
  const options = ui.page.getByRole("button", { name: "View options" });
  await options.click();
  const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.item("Export as CSV").click()]);
  const lines = readFileSync(await download.path(), "utf8").split("\r\n");
  expect(lines).toEqual([expect.stringContaining('"Number","Subject"'), expect.stringContaining(`"'=Ann Lee"`)]);
  const audit = await open(ada, "/settings/audit", { account: true });
  await expect(audit.getByRole("row").filter({ hasText: "Exported the conversations of a view" })).toContainText(
    "Sue Okafor",
  );

  await options.click();
  await ui.item("Delete view").click();
  await ui.page.getByRole("alertdialog").getByRole("button", { name: "Delete view" }).click();
  await ui.undo();
  await expect(ui.page.getByRole("heading", { name: "Chats" })).toBeVisible();
});

test("an agent moves a note to the conversation that it was meant for, and back", async ({ workspace, mia, open }) => {
  const wrong = await workspace.email({ subject: "Invoice", text: "Where is it?" });
  const right = await workspace.email({ name: "Otto Falk", subject: "Cracked lid", text: "It is broken." });
  await mia.note(wrong.id, "Send a new lid");
  const notes = async (id: string) =>
    (await mia.entries(id)).flatMap(({ content }) => (content.kind === "note" ? content.body.text : []));
  const ui = inboxOf(await open(mia, wrong.path));
  await ui.choose("Send a new lid", "Move to another conversation");
  await ui.option("Cracked lid").click();
  await checkScreen(ui.page, "move-note");
  await ui.submit("Move note");
  await expect(ui.message("Note deleted")).toBeVisible();
  expect(await notes(right.id)).toEqual(["Send a new lid"]);
  await ui.undo();
  await expect(ui.message("Send a new lid")).toBeVisible();
  await expect.poll(() => notes(right.id)).toEqual(["[deleted]"]);
});

test.describe("Undo", () => {
  test.use({ tenantExtra: `[[conversation_field]]\nname = "product"` });

  test("follows every edit of a conversation, a note and a contact", async ({ workspace, mia, open }) => {
    const email = await workspace.email({ subject: "Invoice", text: "Where is it?" });
    await mia.update(email.id, { assignee: await mia.id(), add_tags: ["vip"] });
    await mia.note(email.id, "Sent by post");
    const ui = inboxOf(await open(mia, email.path));
    const state = async () => {
      const { subject, priority, tags, fields, customer } = await mia.conversation(email.id);
      const contact = await mia.get<{ fields: object }>(`/v1/contacts/${encodeURIComponent(customer)}`);
      const note = (await mia.entries(email.id)).find(({ content }) => content.kind === "note")?.content;
      return { subject, priority, tags, product: fields?.product, contact: contact.fields, note };
    };
    const before = await state();
    const edits = {
      async subject() {
        await ui.button("Invoice").click();
        await ui.dialog.getByRole("textbox").fill("Receipt");
        await ui.submit("Save");
      },
      async priority() {
        await ui.panel.getByRole("button", { name: /^Priority/ }).click();
        await ui.option("Urgent").click();
      },
      tag: () => ui.panel.getByRole("button", { name: "Remove vip" }).click(),
      async field() {
        await ui.panel.getByRole("textbox", { name: "Product" }).fill("Tea");
        await ui.keys.press("Enter");
      },
      async note() {
        await ui.choose("Sent by post", "Edit");
        await ui.editor("Edit note").fill("Sent by fax");
        await ui.button("Save").click();
      },
      async contact() {
        await ui.panel.getByRole("button", { name: "Edit contact" }).click();
        await ui.dialog.getByRole("textbox", { name: "Name", exact: true }).fill("Paula Moor");
        await ui.dialog.getByRole("textbox", { name: "Job title" }).fill("Buyer");
        await ui.submit("Save");
      },
    };
    for (const [name, edit] of Object.entries(edits)) {
      await test.step(name, async () => {
        await edit();
        await expect.poll(state).not.toEqual(before);
        await ui.undo();
        await expect.poll(state).toEqual(before);
      });
    }
  });
});

test("an edit that fails after its editor has closed is reported", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  await mia.accept(chat.id);
  await mia.note(chat.id, "Call her");
  const ui = inboxOf(await open(mia, chat.path));
  let respond = () => {};
  const closed = new Promise<void>((resolve) => (respond = resolve));
  await ui.page.route("**/entries/*", async (route) => {
    await closed;
    await route.fulfill({ status: 409, json: { code: "wrong_state" } });
  });
  await ui.choose("Call her", "Edit");
  const editor = ui.log.getByRole("textbox");
  await editor.fill("Call her today");
  await editor.press("Enter");
  await editor.press("Escape");
  await expect(editor).toHaveCount(0);
  respond();
  await expect(ui.page.getByText("this is no longer possible")).toBeVisible();
});
