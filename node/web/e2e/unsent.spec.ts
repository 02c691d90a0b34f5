import { expect, type Page, test } from "./support";
import { agentControls } from "./support/agent";
import { press, userMenu } from "./support/auth";
import { conversationPane } from "./support/conversation";
import { unreliableNetwork } from "./support/network";

const retryButton = (page: Page) => conversationPane(page).log.getByRole("button", { name: /Retry|Try again/ });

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
  await expect(duplicate.log).toContainText("Yes");
  await expect(retryButton(duplicate.page)).toHaveCount(0);
  await page.close();
  await expect(retryButton(duplicate.page)).toHaveCount(1);
  await retryButton(duplicate.page).click();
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
  await workspace.admin.delete(`/agents/${await mia.id()}/sessions`);
  network.state = "up";
  await expect(page).toHaveURL(/sign-in/);

  await open(sue, chat.path, { page, account: true });
  await expect(ui.log).toContainText("Hi");
  await expect(ui.log).not.toContainText("Third claim");

  await signIn();
  await expect(ui.log).toContainText(/Third claim.*Not sent/);
  await userMenu(page).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await press(page.getByRole("alertdialog", { name: "Discard unsent messages?" }), "Cancel");
  await retryButton(page).click();
  // Mia's token ended with her sessions.
  const notes = async () => (await sue.entries(chat.id)).filter(({ content }) => content.kind === "note");
  await expect.poll(notes).toHaveLength(1);
  expect(await chat.messages()).toEqual(["Hi"]);
});

test("a staged file is posted once from two tabs", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const first = conversationPane(await open(mia, chat.path));
  const file = { name: "label.txt", mimeType: "text/plain", buffer: Buffer.from("Return to Hana Tea") };
  await first.pane.locator("input[type=file]").setInputFiles(file);
  const second = await (await copyTab(first.page))();
  // The server posts the file, but the first tab never learns that.
  await first.page.route("**/v1/files/*", async (route) => void (await route.fetch()));
  await first.button("Send").click();
  await expect(second.log).toContainText("label.txt");
  await second.button("Send").click();
  await expect(second.pane).toContainText("Uploading");
  await first.page.close();
  await expect(second.pane).not.toContainText("Uploading");
  await expect(second.button("Send")).toBeDisabled();
  expect((await mia.entries(chat.id)).filter(({ content }) => content.kind === "file")).toHaveLength(1);
});
