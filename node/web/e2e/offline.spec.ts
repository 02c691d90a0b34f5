import { checkScreen, expect, type Page, PHONE, test } from "./support";
import { agentControls } from "./support/agent";
import { press, signOut, userMenu } from "./support/auth";
import { conversationPane } from "./support/conversation";

test.use({ serviceWorkers: "allow" });

/** Returns the paths in the application's cache. */
const cachedPaths = (page: Page) =>
  page.evaluate(async () =>
    (await (await caches.open("kaiwa:application")).keys()).map(({ url }) => new URL(url).pathname),
  );

const cachedText = (page: Page, path: string) =>
  page.evaluate(async (key) => (await (await caches.match(key, { ignoreVary: true }))?.text()) ?? "", path);

async function expectInstalled(page: Page) {
  const list = String(await page.locator("meta[name=kaiwa-chunks]").getAttribute("content"));
  const paths = (await (await page.request.get(list)).text()).split(" ");
  const countMissing = async () => {
    const cached = await cachedPaths(page);
    return paths.filter((path) => !cached.includes(path)).length;
  };
  await expect.poll(countMissing, { timeout: 60_000 }).toBe(0);
  await expect.poll(() => cachedText(page, "/inbox")).toContain(list);
}

/** Closes a tab, and opens a new one in its browser. */
async function reopen(page: Page, path: string, meanwhile: () => Promise<unknown>) {
  const next = await page.context().newPage();
  await page.close();
  await meanwhile();
  await next.goto(path);
  return next;
}

test.describe("without the server", () => {
  test.use({ nodes: 1 });

  test("an old copy is not shown, although the user was connected since", async ({ cluster, workspace, mia, open }) => {
    const lid = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
    await mia.update(lid.id, { assignee: await mia.id() });
    const page = await open(mia, lid.path, { account: true });
    await expectInstalled(page);
    await expect.poll(() => cachedText(page, "/copy")).toContain("cracked");
    await cluster.node(1).kill();
    await expect(page.locator("[data-connection]")).not.toBeEmpty();
    await page.evaluate(async () => {
      const cache = await caches.open("kaiwa:copy");
      const copy = await (await cache.match("/copy"))?.json();
      await cache.put("/copy", Response.json({ ...copy, at: copy.at - 25 * 3_600_000 }));
    });
    const next = await reopen(page, "/inbox/mine", async () => {});
    await expect(next.locator("[data-connection]")).toContainText("No connection.");
    await expect.poll(() => cachedText(next, "/copy")).not.toContain("cracked");
    await expect(next.locator("body")).not.toContainText(/Conversations as of|Broken teapot/);
  });

  test("an agent reads, answers and resolves, and it all arrives later", async ({ cluster, workspace, mia, open }) => {
    const lid = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
    const parcel = await workspace.message({ from: "+447400123456", text: "Where is my parcel?" });
    const others = await workspace.email({ subject: "Wholesale", text: "Do you have a price list?" });
    for (const { id } of [lid, parcel]) await mia.update(id, { assignee: await mia.id() });
    const node = cluster.node(1);
    let page = await open(mia, lid.path, { account: true });
    await expectInstalled(page);
    await expect.poll(() => cachedText(page, "/copy")).toContain("reply_all");
    expect(await cachedText(page, "/copy")).not.toContain("price list");

    // A notification opens this path.
    page = await reopen(page, `/conversations/${lid.number}`, () => node.kill());
    let ui = conversationPane(page);
    await expect(page.locator("[data-connection]")).toContainText("No connection. Conversations as of");
    await expect(ui.log).toContainText("The lid arrived cracked.");
    await ui.editor().fill("A new lid ships today.");
    await ui.button("More ways to send").click();
    await page.getByRole("menuitem", { name: "Send and resolve", exact: true }).click();
    await expect(ui.pane).toContainText(/Waiting for a connection.*A new lid ships today.*Resolve/);
    await checkScreen(page, "offline-conversation");

    await page.getByRole("list", { name: "Conversations", exact: true }).getByText("Where is my parcel?").click();
    await ui.send("It left on Monday.");
    await ui.button("Resolve").click();
    await ui.submit("Resolve");
    await press(page, "Outbox: 4 waiting");
    await expect(page.getByRole("dialog", { name: "Outbox" })).toContainText("It left on Monday.");
    await checkScreen(page, "offline-outbox");

    await page.evaluate(() => localStorage.setItem("kaiwa:language", "ja"));
    page = await reopen(page, "/", async () => {});
    await expect(page.locator("[data-connection]")).toContainText("時点の担当の会話");
    await checkScreen(page, "offline-inbox-ja", { sizes: [PHONE] });
    await page.evaluate(() => localStorage.removeItem("kaiwa:language"));

    page = await reopen(page, parcel.path, async () => {});
    ui = conversationPane(page);
    await expect(ui.log).toContainText("It left on Monday.");
    // The customer writes before the page has noticed that the server is back.
    await page.route("**/v1/session", (route) => route.abort());
    await node.start();
    await workspace.leader();
    await workspace.message({ from: "+447400123456", text: "And the invoice?" });
    await expect.poll(() => mia.messages(parcel.id)).toContain("And the invoice?");
    await page.unrouteAll();
    await expect(ui.log).toContainText("And the invoice?");
    await expect.poll(async () => (await mia.conversation(lid.id)).status).toBe("resolved");
    await press(page, "Outbox: 0 waiting, 1 failed");
    await expect(page.getByRole("dialog", { name: "Outbox" })).toContainText("because the customer has just written");
    await checkScreen(page, "outbox-failed", { sizes: [PHONE] });
    await press(page, "Discard");
    await expect(page.locator("[data-connection]")).toBeEmpty();
    expect(await mia.messages(lid.id)).toEqual(["The lid arrived cracked.", "A new lid ships today."]);
    expect(await mia.messages(parcel.id)).toEqual(["Where is my parcel?", "And the invoice?", "It left on Monday."]);
    expect((await mia.conversation(parcel.id)).status).toBe("open");
    await expect.poll(() => cachedText(page, "/copy")).not.toContain("cracked");

    await test.step("signing out leaves only the application", async () => {
      await page.goto(others.path);
      await expect(ui.log).toContainText("price list");
      await signOut(page);
      expect(await page.evaluate(() => caches.keys())).toEqual(["kaiwa:application"]);
      expect((await cachedPaths(page)).filter((path) => /^\/(v1|web|widget|system)/.test(path))).toEqual([]);
      expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toMatch(/Mia|parcel/);
      await node.kill();
      await page.goto("/inbox/mine");
      await expect(page.getByText("Waiting for the server")).toBeVisible();
      await expect(userMenu(page)).toHaveCount(0);
      await expect(page.goto("/chat")).rejects.toThrow(/ERR_CONNECTION_REFUSED/);
    });
  });
});

test.describe("in a cluster", () => {
  test.use({ nodes: 3 });

  test("a reload continues on another node, with the last complete version", async ({
    cluster,
    workspace,
    mia,
    open,
    newPage,
  }) => {
    const chat = await workspace.chat("Ann Lee", "Hi");
    await mia.accept(chat.id);
    const home = cluster.node(((await workspace.leader()).id % 3) + 1);
    const page = await newPage({ baseURL: home.url });
    const previous = '<meta name="kaiwa-chunks" content="/assets/previous.txt">';
    await page.goto("/sign-in");
    await page.evaluate(async (html) => {
      const files = {
        "/inbox": html,
        "/assets/previous.txt": "/assets/previous.js",
        "/assets/previous.js": "",
        "/assets/oldest.js": "",
      };
      const cache = await caches.open("kaiwa:application");
      for (const [path, text] of Object.entries(files)) await cache.put(path, new Response(text));
    }, previous);

    await test.step("a node with another version does not replace the cached one", async () => {
      await page.route("**/inbox", (route) => route.fulfill({ body: previous.replace("previous", "next") }));
      const asked = page.waitForResponse("**/inbox", { timeout: 60_000 });
      await open(mia, chat.path, { page, node: home, account: true });
      await asked;
      await page.evaluate(() => navigator.locks.request("kaiwa:application", () => {}));
      expect(await cachedText(page, "/inbox")).toBe(previous);
      await page.unrouteAll();
      await page.reload();
      await expectInstalled(page);
      await expect.poll(() => cachedPaths(page)).not.toContain("/assets/oldest.js");
      expect(await cachedPaths(page)).toContain("/assets/previous.js");
    });

    await home.kill();
    await page.reload();
    await agentControls(page).connected();
    await conversationPane(page).send("Still here.");
    await expect.poll(chat.messages).toEqual(["Hi", "Still here."]);

    // A new tab has no token, and only the node that is down gets the cookie.
    const next = await reopen(page, chat.path, async () => {});
    await expect(conversationPane(next).log).toContainText("Hi");
    const href = await next.getByRole("link", { name: "Switch server" }).getAttribute("href");
    expect(cluster.nodes.filter((node) => node !== home).map(({ url }) => url)).toContain(new URL(href ?? "").origin);
  });
});
