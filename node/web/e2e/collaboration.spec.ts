import { checkScreen, expect, test } from "./support";
import { conversationPane } from "./support/conversation";
import { interceptWatches } from "./support/network";

test("task 13: transfer a chat to a queue whose depth is shown", async ({ workspace, mia, sue, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await mia.put("/v1/me/presence", { presence: { state: "away", reason: "Lunch" } });
  await workspace.chat("Bo Chen", "My invoice is wrong.", { attributes: { topic: "billing" } });
  await ui.act("Transfer");
  await expect(ui.option("Billing")).toContainText("1 waiting");
  await checkScreen(ui.page, "transfer");
  await ui.option("Billing").click();
  await expect
    .poll(() => sue.conversation(chat.id))
    .toMatchObject({ phase: "waiting", queue: await workspace.queueId("Billing") });
});

test("task 13: transfer an email to an offline agent, undo, and give it to a team", async ({
  workspace,
  rio,
  sue,
  open,
}) => {
  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  const ui = conversationPane(await open(rio, email.path));
  await ui.button("Assign to me").click();
  await expect(ui.button("Resolve")).toBeVisible();
  await ui.act("Transfer");
  await ui.option("Ken Sato").click();
  await expect(ui.pane).toContainText("no longer available to you");
  expect((await sue.conversation(email.id)).assignee_name).toBe("Ken Sato");
  await ui.undo();
  await expect(ui.button("Resolve")).toBeVisible();
  await ui.act("Transfer");
  await ui.option("Finance").click();
  await expect(ui.log).toContainText("set the team to Finance");
  await expect(ui.button("Assign to me")).toBeVisible();
});

test("a chat cannot be transferred to an agent whose presence is unknown", async ({ workspace, mia, open, page }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  (await interceptWatches(page)).refuse = true;
  await page.route("**/v1/directory", (route) => route.abort());
  const ui = conversationPane(await open(mia, chat.path, { page }));
  await ui.act("Transfer");
  await expect(ui.option("Ken Sato")).toBeDisabled();
});

test("an agent who is offline picks a waiting chat by replying", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Anyone?");
  await conversationPane(await open(mia, chat.path)).send("I am here.");
  await expect.poll(chat.messages).toContain("I am here.");
});

test("agents see who else is viewing or replying", async ({ workspace, mia, ken, open }) => {
  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  const ui = conversationPane(await open(mia, email.path));
  const other = conversationPane(await open(ken, email.path));
  await expect(ui.pane).toContainText("Ken Sato is viewing");
  await expect(other.pane).toContainText("Mia Berg is viewing");
  await other.editor().fill("Dear");
  await expect(ui.pane).toContainText("Ken Sato is replying");
  await other.page.getByRole("link", { name: "Contacts", exact: true }).click();
  await expect(ui.pane).not.toContainText("Ken Sato");
});

test("consult, conference and warm transfer", async ({ workspace, mia, ken, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await ken.goOnline();
  const guest = conversationPane(await open(ken));
  await ui.act("Consult a colleague");
  await ui.option("Ken Sato").click();
  await guest.page.getByRole("button", { name: "Join" }).click();
  await guest.send("Offer her a new one.", "Whisper");
  await expect(ui.log).toContainText("Offer her a new one.");
  await checkScreen(ui.page, "consult");
  await ui.act("Start a conference");
  await ui.option("Ken Sato").click();
  await expect(guest.pane).toContainText("In conference");
  await guest.send("Ken here.");
  await expect(ui.log).toContainText("Ken here.");
  await ui.button("Complete transfer").click();
  await expect(guest.button("End chat")).toBeVisible();
  await guest.send("Bye!");
  await expect.poll(chat.messages).toEqual(["My parcel is torn.", "Ken here.", "Bye!"]);
});

test("an external participant receives replies until removed", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await ui.act("Add external participant");
  await ui.dialog.getByRole("textbox", { name: "Name" }).fill("Courier");
  await ui.dialog.getByRole("button", { name: "Channel" }).click();
  await ui.option("WhatsApp").click();
  await ui.dialog.getByRole("textbox", { name: "Phone number" }).fill("+819011112222");
  await ui.submit("Add");
  await ui.send("Please collect it.");
  await expect.poll(() => JSON.stringify(workspace.sentMessages)).toContain("Please collect it.");
  await ui.button("Remove Courier").click();
  await expect(ui.log).toContainText("Courier left");
});

test("an agent reads what a bot said before the handoff", async ({ workspace, mia, open }) => {
  await workspace.load('[[agent]]\nname = "Robo"\nqueues = ["Support"]\nattributes = { bot = true }');
  const bot = workspace.staff("Robo");
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await bot.accept(chat.id);
  await bot.send(
    chat.id,
    JSON.stringify({ text: "Pick one.", choices: ["Refund"] }),
    "application/vnd.kaiwa.rich+json",
  );
  const customer = await open(chat.person);
  const handoff = customer.getByRole("button", { name: "Talk to a person" });
  await handoff.click();
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await expect(ui.log.getByRole("article", { name: "Robo" })).toContainText("Pick one.Refund");
  await expect(handoff).toBeHidden();
  await customer.locator("#text").pressSequentially("Hi");
  await expect(ui.pane).toContainText("Ann Lee is typing");
});

test.describe("on three nodes", () => {
  test.use({ nodes: 3 });

  test("task 29: monitor, whisper, and barge in after a failover", async ({ workspace, mia, sue, open }) => {
    const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
    await mia.accept(chat.id);
    const ui = conversationPane(await open(sue, chat.path));
    await ui.button("Monitor").click();
    await expect(ui.pane).toContainText("Monitoring");
    await expect(ui.editor()).toHaveCount(0);
    await ui.act("Whisper to the agent");
    await ui.send("Well done.", "Whisper");
    await expect.poll(async () => JSON.stringify(await mia.entries(chat.id))).toContain("Well done.");
    expect(JSON.stringify(await chat.person.entries(chat.id))).not.toMatch(/Well done|participant/);

    await (await workspace.leader()).kill();
    await ui.act("Barge in");
    await expect(ui.pane).toContainText("Barged in");
    await ui.send("The parcel is on us.");
    await expect.poll(chat.messages).toEqual(["My parcel is torn.", "The parcel is on us."]);
    await ui.button("Leave").click();
    await expect(ui.button("Monitor")).toBeVisible();
  });
});
