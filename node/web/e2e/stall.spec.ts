import { expect, type Page, test } from "./support";
import { conversationPane } from "./support/conversation";

// Only the last chunk of a file follows its text, so this one needs two.
const voucher = { name: "voucher.txt", mimeType: "text/plain", buffer: Buffer.alloc(600_000, "10% off ") };

function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open, opened };
}

async function snooze(page: Page) {
  await conversationPane(page).button("Snooze").click();
  await page.getByRole("menuitem", { name: "In 1 hour" }).click();
}

test("a stall is shown, and a snooze waits for the reply", async ({ workspace, mia, open, newPage }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await newPage();
  const replies = gate();
  await page.routeWebSocket(/\/v1\/ws/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage(async (frame) => {
      if (String(frame).includes('"type":"message"')) await replies.opened;
      server.send(frame);
    });
  });
  const ui = conversationPane(await open(mia, chat.path, { page }));
  await ui.send("A reply that fills the screen. ".repeat(300));
  await chat.send("Still there?");
  await expect(page.locator("[data-connection]")).toContainText("Reconnecting");
  await expect(ui.log.getByText("Still there?")).not.toBeInViewport();
  const question = (await mia.entries(chat.id)).findLast(({ content }) => content.kind === "message");
  const isRead = async () =>
    (await mia.conversation(chat.id)).read.some(({ reader, seq }) => "agent" in reader && seq >= (question?.seq ?? 0));
  expect(await isRead()).toBe(false);
  await ui.button("New messages").click();
  await expect.poll(isRead).toBe(true);

  await snooze(page);
  await expect(page.getByText("will be updated once your message is sent")).toBeVisible();
  expect((await mia.conversation(chat.id)).status).toBe("open");
  replies.open();
  await expect.poll(async () => (await mia.conversation(chat.id)).status).toBe("snoozed");
  expect((await chat.messages()).join()).toContain("fills the screen");
  await expect(page.locator("[data-connection]")).toBeEmpty();
});

for (const channel of ["email", "WhatsApp"]) {
  test(`a failed upload holds back its text and the change of status on ${channel}`, async ({
    workspace,
    mia,
    open,
  }) => {
    const text = "The lid arrived cracked.";
    const { id, path } = await (channel === "email"
      ? workspace.email({ subject: "Broken teapot", text })
      : workspace.message({ from: "+447400123456", text }));
    const ui = conversationPane(await open(mia, path));
    const upload = gate();
    await ui.page.route("**/v1/files/*", async (route) => {
      await upload.opened;
      await route.fulfill({ status: 400, json: { code: "body_unreadable" } });
    });
    await ui.pane.locator("input[type=file]").first().setInputFiles(voucher);
    await ui.send("Voucher attached.");
    await expect(ui.pane).toContainText("Uploading");
    await snooze(ui.page);
    upload.open();
    await expect(ui.page.getByText("was not changed, because a message or file")).toBeVisible();
    await expect(ui.editor()).toHaveText("Voucher attached.");
    expect(await mia.messages(id)).not.toContain("Voucher attached.");
    expect((await mia.conversation(id)).status).toBe("open");

    await ui.page.unroute("**/v1/files/*");
    await ui.editor().press("Control+Enter");
    await expect(ui.log).toContainText(/Voucher attached\..*voucher\.txt/);
  });
}

test("a snooze that crosses a customer's message is undone", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await open(mia, chat.path);
  await page.route(`**/v1/conversations/${chat.id}`, async (route) => {
    if (route.request().postDataJSON()?.status === "snoozed") await chat.send("Still there?");
    await route.continue();
  });
  await snooze(page);
  await expect(page.getByText("is open again, because the customer has just written")).toBeVisible();
  expect(await mia.conversation(chat.id)).toMatchObject({ status: "open", assignee: await mia.id() });
});
