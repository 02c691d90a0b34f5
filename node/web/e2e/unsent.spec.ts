import { expect, type Page, test } from "./support";
import { agentControls } from "./support/agent";
import { press, userMenu } from "./support/auth";
import { conversationPane } from "./support/conversation";
import { unreliableNetwork } from "./support/network";

const outbox = (page: Page) => page.evaluate(() => Object.keys(localStorage).filter((key) => key.includes(":outbox:")));

/** Returns a function that opens a tab with the page's current `sessionStorage`, like duplicating or reopening it. */
async function copyTab(page: Page) {
  const [url, stored] = [page.url(), await page.evaluate(() => ({ ...sessionStorage }))];
  return async () => {
    const copy = await page.context().newPage();
    await copy.addInitScript((items) => sessionStorage.length || Object.assign(sessionStorage, items), stored);
    await copy.goto(url);
    await agentControls(copy).connected();
    return conversationPane(copy);
  };
}

test("a message is sent once from duplicated, closed and reopened tabs", async ({ workspace, mia, open, newPage }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await newPage();
  const network = await unreliableNetwork(page);
  const original = conversationPane(await open(mia, chat.path, { page }));
  await original.tab("Reply");
  await expect(original.log).toContainText("Hi");
  network.state = "losing responses";
  // The first is stored without an acknowledgment, so the second is never transmitted.
  await original.send("Yes");
  await original.send("Yes");
  await expect.poll(chat.messages).toEqual(["Hi", "Yes"]);

  const openCopy = await copyTab(page);
  const duplicate = await openCopy();
  await expect(duplicate.log.getByText("Yes", { exact: true })).toHaveCount(2);
  expect(await chat.messages()).toEqual(["Hi", "Yes"]);
  await page.close();
  await expect.poll(() => outbox(duplicate.page)).toEqual([]);
  await expect.poll(chat.messages).toEqual(["Hi", "Yes", "Yes"]);

  await (await openCopy()).send("Bye");
  await expect.poll(chat.messages).toEqual(["Hi", "Yes", "Yes", "Bye"]);
});

test("an interactive message does not overtake a rate-limited reply", async ({ workspace, mia, open, newPage }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await newPage();
  let isLimited = true;
  // After a slow handshake, the page would fall back to HTTP and bypass this socket.
  await page.route("**/v1/connections", (route) => route.abort());
  await page.routeWebSocket(/\/v1\/ws/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage((text) => {
      const { type, id } = JSON.parse(String(text));
      if (type !== "message" || !isLimited) server.send(text);
      else socket.send(JSON.stringify({ v: 1, type: "error", id, code: "rate_limited", retry_after_ms: 200 }));
    });
  });
  await conversationPane(await open(mia, chat.path, { page })).send("First");
  await page.getByRole("button", { name: "Interactive message" }).click();
  const dialog = page.getByRole("dialog", { name: "Interactive message" });
  for (const [label, value] of Object.entries({ Message: "Second", "Reply 1": "Yes", "Reply 2": "No" }))
    await dialog.getByLabel(label, { exact: true }).fill(value);
  await dialog.getByRole("button", { name: "Send" }).click();
  await expect(page.getByText("once your message is sent")).toBeVisible();
  isLimited = false;
  await expect.poll(chat.messages).toEqual(["Hi", "First", expect.stringContaining("Second")]);
});

test("an unsent message outlasts the session, for its author only", async ({ workspace, mia, sue, open, newPage }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const data = { ...(await workspace.createAccount(mia)), workspace: workspace.id };
  const page = await newPage({ baseURL: workspace.url });
  const network = await unreliableNetwork(page);
  const ui = conversationPane(page);
  async function signIn() {
    await page.context().clearCookies();
    await expect(await page.request.post("/v1/login/password", { data })).toBeOK();
    await page.goto(chat.path);
    await expect(ui.log).toContainText("Hi");
  }
  await signIn();
  await network.cut();
  await ui.send("Third claim", "Note");
  await userMenu(page).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await press(page.getByRole("alertdialog", { name: "Discard unsent messages?" }), "Cancel");
  const author = await mia.id();
  await workspace.admin.delete(`/agents/${author}/sessions`);
  network.state = "up";
  await expect(page).toHaveURL(/sign-in/);

  await open(sue, chat.path, { page, account: true });
  await expect(ui.log).toContainText("Hi");
  await ui.send("Checked", "Note");
  // Mia's token ended with her sessions.
  const notes = async () =>
    (await sue.entries(chat.id)).flatMap(({ content }) =>
      content.kind === "note" ? [[content.agent, content.body.text]] : [],
    );
  const sues = [await sue.id(), "Checked"];
  await expect.poll(notes).toEqual([sues]);
  await expect(ui.log).not.toContainText("Third claim");

  await signIn();
  await expect.poll(notes).toEqual([sues, [author, "Third claim"]]);
  expect(await chat.messages()).toEqual(["Hi"]);
});

test("another tab finishes a reply with a file, and posts the file once", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const first = conversationPane(await open(mia, chat.path));
  const file = { name: "label.txt", mimeType: "text/plain", buffer: Buffer.from("Return to Hana Tea") };
  await first.pane.locator("input[type=file]").setInputFiles(file);
  const second = await (await copyTab(first.page))();
  // The server posts the file, but the first tab never learns that.
  await first.page.route("**/v1/files/*", async (route, request) => {
    await (request.method() === "PATCH" ? route.fetch() : route.fallback());
  });
  await first.send("Your label");
  await expect(second.log).toContainText("label.txt");
  await expect(second.log).toContainText(/Your label.*label\.txt/);
  const isWaiting = () => second.page.evaluate(() => Object.keys(localStorage).some((key) => key.includes("outbox:")));
  expect(await isWaiting()).toBe(true);
  await first.page.close();
  await expect.poll(isWaiting).toBe(false);
  expect(await chat.messages()).toEqual(["Hi", "Your label"]);
  await expect(second.button("Send")).toBeDisabled();
  expect((await mia.entries(chat.id)).filter(({ content }) => content.kind === "file")).toHaveLength(1);
});

test("Send and resolve outlasts a tab that closes during the delay", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  const ui = conversationPane(await open(mia, email.path));
  await ui.editor().fill("A new lid ships today.");
  await ui.button("More ways to send").click();
  await ui.page.getByRole("menuitem", { name: "Send and resolve", exact: true }).click();
  await expect(ui.pane).toContainText("After your message is sent");
  await ui.page.close();
  expect((await mia.conversation(email.id)).status).toBe("open");
  const page = await open(mia, "/inbox/mine", { page: await ui.page.context().newPage() });
  await expect(page.getByText(`Resolved #${email.number}`)).toBeVisible();
  expect((await mia.conversation(email.id)).status).toBe("resolved");
  expect(await mia.messages(email.id)).toEqual(["The lid arrived cracked.", "A new lid ships today."]);
});

test("a message from version 1.0, or from yesterday, waits for a retry", async ({ workspace, mia, open, newPage }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await newPage();
  const network = await unreliableNetwork(page);
  const ui = conversationPane(await open(mia, chat.path, { page }));
  await expect(ui.log).toContainText("Hi");
  await network.cut();
  await expect(page.getByText("Reconnecting…")).toBeVisible();
  await ui.send("Good evening");
  await expect.poll(() => outbox(page)).toHaveLength(1);
  await page.evaluate(
    ([key = ""]) => {
      const item = JSON.parse(localStorage[key]);
      const at_ms = item.queuedAt - 13 * 3_600_000;
      localStorage[key] = JSON.stringify({ ...item, queuedAt: at_ms });
      const old = { ...item.command, body: { text: "Hello" }, state: "sending", at_ms: at_ms - 1, afterSeq: 0 };
      localStorage[key.replace(":outbox:", ":unsent:")] = JSON.stringify(old);
    },
    await outbox(page),
  );
  await page.reload();
  network.state = "up";
  await expect(ui.log).toContainText(/Hello.*Sending was interrupted.*Good evening.*more than 12 hours/);
  expect(await chat.messages()).toEqual(["Hi"]);
  for (const _ of ["Hello", "Good evening"])
    await ui.log
      .getByRole("button", { name: /Retry|Try again/ })
      .first()
      .click();
  await expect.poll(chat.messages).toEqual(["Hi", "Hello", "Good evening"]);
});
