import { expect, test } from "../support";
import { CustomerChat, shopPage } from "../support/chat";
import { unreliableNetwork } from "../support/network";

test("a hidden or destroyed widget is absent, and comes back with its conversation", async ({
  workspace,
  mia,
  page,
  serve,
}) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.command("open");
  await chat.start("Hello");
  const id = await mia.accept();
  const expectPresent = (customer_present: boolean) =>
    expect.poll(() => mia.conversation(id)).toMatchObject({ customer_present });
  await chat.shows("Mia Berg joined");
  await chat.input.fill("Half a question");

  await chat.command("hide");
  await expect(chat.launcher).toBeHidden();
  await expectPresent(false);
  await mia.send(id, "Still there?");
  await chat.command("show");
  await expect(chat.launcher).toHaveAccessibleName("Open chat (1 unread)");
  await expectPresent(true);

  await chat.command("destroy");
  await expect(page.locator("kaiwa-widget")).toHaveCount(0);
  await expectPresent(false);
  await page.evaluate(() => {
    window.kaiwa.push(["no such command"], ["open"], ["theme", "dark"]);
    const { src, dataset } = document.querySelector("script") as HTMLScriptElement;
    for (const script of [document.createElement("script"), document.createElement("script")]) {
      script.dataset.widget = dataset.widget;
      document.body.append(Object.assign(script, { src }));
    }
  });
  await chat.shows("Still there?");
  await expect(chat.input).toHaveValue("Half a question");
  await expect(page.locator("kaiwa-widget")).toHaveAttribute("data-theme", "dark");
});

test("the next person sees nothing of a customer who signed out or was replaced", async ({
  workspace,
  page,
  context,
  serve,
}) => {
  const origin = await serve(() => shopPage(workspace));
  const chat = await CustomerChat.visit(page, origin);
  const leaveTraces = async () => {
    await chat.command("open");
    await chat.start("A secret order");
    await chat.input.fill("A secret draft");
    await chat.shows("A secret order", "#entries");
  };
  const expectNoTraces = async (tab: CustomerChat) => {
    await expect(tab.page.getByRole("dialog")).toBeHidden();
    const [history] = await Promise.all([tab.page.waitForResponse(/me\/conversations/), tab.command("open")]);
    expect(await history.json()).toMatchObject({ conversations: [] });
    await tab.openForm();
    await expect(tab.firstMessage).toHaveValue("");
    await expect(tab.page.locator("#panel")).not.toContainText("secret");
    expect(await tab.page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain("secret");
  };

  await leaveTraces();
  const other = await CustomerChat.visit(await context.newPage(), origin);
  await other.command("open");
  await other.shows("A secret order");
  await chat.command("signOut");
  for (const tab of [chat, other]) await expectNoTraces(tab);

  const ann = workspace.customer("ann", { origin }).token;
  await chat.command("identify", ann);
  await leaveTraces();
  await page.reload();
  await chat.openForm();
  await expect(chat.firstMessage, "the site's session may have expired").toHaveValue("");
  await chat.command("identify", ann);
  await expect(chat.input).toHaveValue("A secret draft");
  await chat.command("identify", workspace.customer("bob", { origin }).token);
  await expectNoTraces(chat);
});

test("signing out reaches an identified tab, and discards what it has not sent", async ({
  workspace,
  page,
  context,
  serve,
}) => {
  const origin = await serve(() => shopPage(workspace));
  const chat = await CustomerChat.visit(page, origin);
  await chat.command("identify", workspace.customer("ann", { origin }).token);
  await chat.command("open");
  await chat.start("A secret order");
  await chat.shows("A secret order", "#entries");
  const earlierForm = `kaiwa:${workspace.id}/shop:form:conv_1:3`;
  await page.evaluate((key) => sessionStorage.setItem(key, '{"street":"secret"}'), earlierForm);

  const other = await CustomerChat.visit(await context.newPage(), origin);
  await other.command("signOut");
  await expect(page.getByRole("dialog")).toBeHidden();
  const [history] = await Promise.all([page.waitForResponse(/me\/conversations/), chat.command("open")]);
  expect(await history.json()).toMatchObject({ conversations: [] });
  await expect(page.locator("#panel")).not.toContainText("secret");
  expect(await page.evaluate(() => JSON.stringify(sessionStorage))).not.toContain("secret");
});

test("an invalid visitor token is replaced, and an expired site token is renewed", async ({
  workspace,
  page,
  serve,
}) => {
  const origin = await serve(() => shopPage(workspace));
  const chat = await CustomerChat.visit(page, origin);
  await page.evaluate((key) => localStorage.setItem(key, '{"token":"a.b.c"}'), `kaiwa:${workspace.id}/shop`);
  await chat.launcher.click();
  await chat.shows("Your session has expired.");
  await chat.start("Hello again");
  await chat.shows("Hello again", "#entries");

  const ann = workspace.customer("ann", { origin });
  const expired = workspace.customer("ann", { origin, exp: Math.floor(Date.now() / 1000) - 3600 });
  await page.evaluate(
    ([old, fresh]) => void window.kaiwa.push(["identify", old, async () => fresh]),
    [expired.token, ann.token],
  );
  await expect.poll(() => ann.get("/v1/me")).toMatchObject({ conversations: [{ customer_present: true }] });
  await chat.shows("Hello again", "#entries");
});

test("the page's styles, shortcuts, Trusted Types and blocked storage do not disturb the chat", async ({
  workspace,
  page,
  serve,
}) => {
  await page.addInitScript(() => {
    const get = () => {
      throw new DOMException("denied", "SecurityError");
    };
    for (const name of ["localStorage", "sessionStorage"]) Object.defineProperty(window, name, { get });
    addEventListener("keydown", (event) => event.key === "/" && event.preventDefault());
  });
  const styles =
    "* { letter-spacing: 9px !important; transform: scale(1) } html { transform: none } :not(:defined) { display: none }";
  const headers = { "content-security-policy": "require-trusted-types-for 'script'" };
  const chat = await CustomerChat.visit(
    page,
    await serve(() => ({ headers, body: `${shopPage(workspace).body}<style>${styles}</style>` })),
  );
  await chat.launcher.click();
  await chat.openForm();
  await page.keyboard.type("Open 24/7?\n");
  await chat.shows("Open 24/7?", "#entries");
  await expect(chat.transcript).toHaveCSS("letter-spacing", "normal");
  await page.keyboard.press("Escape");
  await expect(chat.launcher).toBeFocused();
});

test("a proactive message reaches its segment, and leaves with the customer", async ({
  workspace,
  mia,
  page,
  serve,
}) => {
  await mia.goOnline();
  await workspace.load(`
    segment = [{ name = "gold", title = "Gold", conditions.all = [{ field = "trusted.plan", operator = "is", values = ["gold"] }] }]
    widget = [{ name = "shop", proactive_messages = [{ text = { en = "Your concierge is here." }, after_s = 0, segments = ["gold"] }] }]`);
  const origin = await serve(() => shopPage(workspace));
  const chat = await CustomerChat.visit(page, origin);
  await chat.command("identify", workspace.customer("ann", { origin, attributes: { plan: "gold" } }).token);
  await chat.shows("Your concierge is here.", "#invitation");
  await chat.command("signOut");
  await expect(page.locator("#invitation")).toBeEmpty();
});

test("signing in keeps an unsent message, and customers are never mixed up", async ({
  workspace,
  mia,
  page,
  serve,
}) => {
  const network = await unreliableNetwork(page);
  const origin = await serve(() => shopPage(workspace));
  const tokenOf = (name: string, claims = {}) => workspace.customer(name, { origin, ...claims }).token;
  const chat = await CustomerChat.visit(page, origin);
  await chat.command("open");
  await chat.start("Hello");
  await mia.accept();
  await chat.shows("Mia Berg joined");
  await network.cut();
  await chat.send("One moment");
  await page.goto("about:blank");
  network.state = "up";
  await page.addInitScript(`window.kaiwa = [["identify", "${tokenOf("ann")}"], ["attributes", { plan: "gold" }]]`);
  await page.goto(origin);
  await expect(chat.input).toHaveValue("One moment");

  await chat.command("identify", tokenOf("bob"));
  await chat.command("open");
  await chat.start("I am Bob");
  expect((await mia.conversation(await mia.accept())).attributes).not.toHaveProperty("plan");

  const tokens = [tokenOf("cleo", { exp: Math.floor(Date.now() / 1000) - 3600 }), tokenOf("bob")];
  await page.evaluate(([old, other]) => void window.kaiwa.push(["identify", old, async () => other], ["open"]), tokens);
  await chat.shows("Your session has expired.");
});

test("the API works on a page that has an element with the ID kaiwa", async ({ workspace, page, serve }) => {
  const body = String(shopPage(workspace).body).replace("<h1>", '<h1 id="kaiwa">');
  const chat = await CustomerChat.visit(page, await serve(() => ({ body })));
  await chat.command("open");
  await expect(chat.newChat).toBeVisible();
});

test("invalid attributes and an empty file do not prevent a chat", async ({ workspace, mia, page, serve }) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  const logged: string[] = [];
  page.on("console", (message) => logged.push(...(message.text().match(/(?<=ignored attribute ")\w+/) ?? [])));
  await chat.command("attributes", { plan: "gold", coupon: "TEA" });
  await chat.command("attributes", { coupon: null, nested: { a: 1 }, long: "茶".repeat(400) });
  await chat.command("open");
  await chat.openForm();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), page.locator("#file").click()]);
  await chooser.setFiles({ name: "notes.txt", mimeType: "text/plain", buffer: Buffer.alloc(0) });
  await chat.shows("notes.txt is empty", "#file-error");
  await expect(page.locator("#attachments")).toBeEmpty();
  await chat.start("Hello");
  const { attributes = {} } = await mia.conversation(await mia.accept());
  expect(["plan", "coupon", "nested", "long"].filter((name) => name in attributes)).toEqual(["plan"]);
  expect(logged).toEqual(["nested", "long"]);
});
