// Writing replies and notes: discarding, quoting, reacting, and changing the status on the way out.

import { CHROMIUM, checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { agentInbox } from "./support/inbox";

test.use({ launchOptions: { executablePath: CHROMIUM } });

test("a discarded draft returns with its file, which follows the text", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.editor().fill("Here is your voucher.");
  const file = { name: "voucher.txt", mimeType: "text/plain", buffer: Buffer.from("10% off") };
  await ui.pane.locator("input[type=file]").setInputFiles(file);
  await ui.button("Discard draft").click();
  await expect(ui.editor()).toHaveText("");
  await expect(ui.pane).not.toContainText("voucher.txt");
  await ui.undo();
  await ui.button("Send").click();
  await expect(ui.log).toContainText(/Here is your voucher\..*voucher\.txt/);
});

test("a colleague sees a reaction to a note until it is taken back", async ({ workspace, mia, ken, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  const colleague = agentInbox(await open(ken, chat.path));
  await ui.send("Third claim this month.", "Note");
  await colleague.button("Add reaction").click();
  await colleague.page.getByRole("menuitem", { name: "Thumbs up" }).click();
  await expect(ui.button("Thumbs up: Ken Sato")).toHaveText("👍 1");
  await checkScreen(ui.page, "note-reaction", { sizes: [PHONE, DESKTOP] });
  await colleague.button("Thumbs up: Ken Sato").click();
  await expect(ui.button("Thumbs up: Ken Sato")).toHaveCount(0);
});

test("an email is quoted in a reply that also snoozes it", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  const ui = agentInbox(await open(mia, email.path));
  await ui.button("Message actions").first().click();
  await ui.page.getByRole("menuitem", { name: "Quote in reply" }).click();
  await expect(ui.editor().locator("blockquote")).toHaveText("The lid arrived cracked.");
  await expect(ui.editor()).toBeFocused();
  await ui.keys.insertText("We will ask the courier.");
  await ui.button("More ways to send").click();
  await ui.page.getByRole("menuitem", { name: "Send and snooze" }).click();
  await expect.poll(async () => (await mia.conversation(email.id)).status, { timeout: 20_000 }).toBe("snoozed");
  expect(await mia.messages(email.id)).toContain("> The lid arrived cracked.\n\nWe will ask the courier.");
});

test("choosing a team in a note mentions its members", async ({ workspace, mia, ken, open }) => {
  const chat = await workspace.chat("Ann Lee", "I was charged twice.");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.tab("Note");
  await ui.keys.type("@fín");
  await ui.option("Finance").click();
  await ui.keys.type("refund?\n");
  await expect(ui.log).toContainText(/@Ken Sato .*refund\?/);
  await expect.poll(async () => JSON.stringify(await ken.get("/v1/me/mentions"))).toContain("refund?");
});

test("a reply on a messaging service also resolves the conversation", async ({ workspace, mia, open }) => {
  const message = await workspace.message({ from: "+4915112345678", text: "Are you open today?" });
  const ui = agentInbox(await open(mia, message.path));
  await ui.editor().fill("Until six.");
  await ui.button("More ways to send").click();
  await ui.page.getByRole("menuitem", { name: "Send and resolve", exact: true }).click();
  await expect.poll(async () => (await mia.conversation(message.id)).status, { timeout: 20_000 }).toBe("resolved");
  await expect.poll(() => JSON.stringify(workspace.sentMessages)).toContain("Until six.");
});

test("Ctrl+K links the selected text", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Where are your terms?");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.editor().fill("Our terms");
  await expect(ui.button("Discard draft")).toBeVisible();
  await ui.keys.press("Control+a");
  await ui.keys.press("Control+k");
  await ui.dialog.getByRole("textbox").fill("https://example.org/terms");
  await ui.submit("Apply");
  await expect(ui.editor().locator("a[href='https://example.org/terms']")).toHaveText("Our terms");
});
