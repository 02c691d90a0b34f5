import { checkScreen, expect, type Page, test } from "./support";
import { agentInbox } from "./support/inbox";
import { unreliableNetwork } from "./support/network";
import { WhatsApp } from "./support/whatsapp";
import { SHOP } from "./support/workspace";

// Without the shop's custom channels, one of which is named "whatsapp".
test.use({ tenantFile: SHOP.slice(0, SHOP.indexOf("[[secret]]")) });

const MACRO = `[[macro]]
  name = "done"
  title = "Refund and finish"
  actions = [{ type = "reply", text = "Refunded, {{ customer_first_name }}." }, { type = "set_status", status = "resolved" }]`;

const selectAll = (page: Page) => page.getByRole("checkbox", { name: /Select all/ }).check({ force: true });

/** Lets the server carry out the next request to `url`, and answers as an outage that outlasts the client's retries. */
const loseResponse = (page: Page, url: string) =>
  page.route(
    url,
    async (route) => {
      await route.fetch();
      await route.fulfill({ status: 503, headers: { "retry-after": "60" }, json: { code: "outcome_unknown" } });
    },
    { times: 1 },
  );

test("one reply reaches each selected customer once, and names who cannot get it", async ({
  workspace,
  mia,
  open,
  serve,
}) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  await whatsapp.receive(
    "text",
    { body: "Is it down?" },
    { timestamp: String(Math.floor(Date.now() / 1000) - 108_000) },
  );
  const ann = await workspace.email({ name: "Ann Lee", subject: "Down", text: "The shop is down." });
  const bob = await workspace.email({ name: "Bob Ray", subject: "Error", text: "I cannot pay." });
  const ui = agentInbox(await open(mia, "/inbox/all"));
  const { page, dialog } = ui;
  await expect(ui.rows).toHaveCount(3);
  await selectAll(page);
  await page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Reply to 3 conversations" }).click();
  await dialog.getByRole("textbox", { name: "Reply" }).fill("It works again, {{ customer }}.");
  await checkScreen(page, "bulk-reply");
  await loseResponse(page, `**/${bob.id}/messages`);
  await dialog.getByRole("button", { name: "Send to 2 customers" }).click();
  await expect(dialog).toContainText("Could not send to 2 conversations");
  await expect(dialog.getByRole("listitem").filter({ hasText: "Noor Haddad" })).toContainText("window has closed");
  await dialog.getByRole("button", { name: "Retry failed" }).click();
  await expect(dialog).toContainText("Could not send to 1 conversation");
  await ui.submit("Done");
  expect((await mia.messages(ann.id)).slice(1)).toEqual(["It works again, Ann Lee."]);
  expect((await mia.messages(bob.id)).slice(1)).toEqual(["It works again, Bob Ray."]);

  await page.keyboard.press("Control+k");
  await dialog.getByRole("combobox").fill("Add a note to");
  await page.getByRole("menuitem", { name: "Add a note to 1 conversation" }).click();
  await dialog.getByRole("textbox", { name: "Note" }).fill("Call {{ customer }}.");
  await ui.submit("Add note");
  await ui.select("Noor Haddad");
  await expect(ui.log).toContainText("Call Noor Haddad.");
  expect(whatsapp.sent).toEqual([]);
});

test("the command menu assigns and resolves the selected conversations", async ({ workspace, mia, open }) => {
  const { id } = await workspace.email({ name: "Ann Lee", subject: "Mug", text: "Broken." });
  await workspace.email({ name: "Bob Ray", subject: "Pot", text: "Broken." });
  const { page, rows, dialog, option } = agentInbox(await open(mia, "/inbox/all"));
  async function run(action: string) {
    await expect(rows).toHaveCount(2);
    await selectAll(page);
    await page.keyboard.press("Control+k");
    await dialog.getByRole("combobox").fill(action);
    await page.getByRole("menuitem", { name: `${action} (2 conversations)` }).click();
  }
  await run("Assign");
  await option("Mia Berg").click();
  await expect.poll(async () => (await mia.conversation(id)).assignee).toBe(await mia.id());
  await run("Resolve");
  await expect(rows).toHaveCount(0);
});

test("a macro runs on the selected conversations", async ({ workspace, mia, open }) => {
  await workspace.load(MACRO);
  const emails = [
    await workspace.email({ name: "Ann Lee", subject: "Mug", text: "Broken." }),
    await workspace.email({ name: "Bob Ray", subject: "Pot", text: "Broken." }),
  ];
  const ui = agentInbox(await open(mia, "/inbox/all"));
  await expect(ui.rows).toHaveCount(2);
  await selectAll(ui.page);
  await ui.page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "More" }).click();
  await ui.page.getByRole("menuitem", { name: "Run a macro on 2 conversations" }).click();
  await ui.option("Refund and finish").click();
  await checkScreen(ui.page, "bulk-macro");
  await ui.submit("Run and send to 2 customers");
  await expect(ui.page.getByText("Ran the macro on 2 conversations")).toBeVisible();
  await expect(ui.rows).toHaveCount(0);
  const replies = await Promise.all(emails.map(async ({ id }) => (await mia.messages(id)).at(-1)));
  expect(replies).toEqual(["Refunded, Ann.", "Refunded, Bob."]);
});

test("a macro whose response is lost is not applied twice", async ({ workspace, mia, open }) => {
  await workspace.load(MACRO);
  const email = await workspace.email({ name: "Ann Lee", subject: "Mug", text: "Broken." });
  const ui = agentInbox(await open(mia, email.path));
  await loseResponse(ui.page, "**/macros");
  await ui.button("Macros").click();
  await ui.option("Refund and finish").click();
  await ui.dialog.getByRole("button", { name: "Run and send" }).click();
  await expect(ui.dialog).toContainText("The server did not confirm the change");
  await ui.submit("Run and send");
  await expect(ui.page.getByText("had already run")).toBeVisible();
  expect((await mia.messages(email.id)).slice(1)).toEqual(["Refunded, Ann."]);
  expect((await mia.conversation(email.id)).status).toBe("resolved");
});

test("a transfer waits for the connection, and its refusal is reported after a reload", async ({
  workspace,
  mia,
  open,
  page,
}) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const network = await unreliableNetwork(page);
  const ui = agentInbox(await open(mia, chat.path, { page }));
  await ui.act("Transfer");
  await expect(ui.option("Billing")).toBeVisible();
  await network.cut();
  await ui.option("Billing").click();
  await expect(ui.dialog).toContainText("Waiting for the connection");
  await chat.person.close(chat.id);
  await page.reload();
  network.state = "up";
  await expect(page.getByText("A change from before the reload was not made")).toBeVisible();
});
