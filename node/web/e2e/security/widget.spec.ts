// The security cases that need no browser are in `node/acceptance/security`.

import { test as base, expect, type Page } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";

const BLOCKED = "This chat is not available";
const LIMITED = "Too many requests";

interface Site {
  /** Opens a page of the site, and the widget on it. */
  open(widget: string): Promise<CustomerChat>;
  /** Requests a visitor token as the widget would. Returns the body even if it is an error. */
  requestToken(widget: string, body?: object): Promise<{ token?: string; code?: string }>;
  storedToken(page: Page, widget: string): Promise<string>;
}

const test = base.extend<{ site: Site }>({
  site: async ({ workspace, context, serve, request }, use) => {
    const origin = await serve(({ url = "" }) => shopPage(workspace, { widget: url.slice(1) }));
    await workspace.load(`widget = [
      { name = "shop", origins = ["${origin}"] },
      { name = "outlet", origins = ["${origin}"] },
      { name = "guarded", origins = ["${origin}"], challenge = true },
    ]`);
    await use({
      async open(widget) {
        const chat = await CustomerChat.visit(await context.newPage(), `${origin}/${widget}`);
        await chat.launcher.click();
        return chat;
      },
      async requestToken(widget, data = {}) {
        const url = `${workspace.url}/v1/widgets/${workspace.id}/${widget}`;
        return (await request.post(url, { data, headers: { origin } })).json();
      },
      storedToken: (page, widget) =>
        page.evaluate((key) => JSON.parse(localStorage[key]).token, `kaiwa:${workspace.id}/${widget}`),
    });
  },
});

test.use({
  nodeEnv: {
    // An address from the documentation range, in place of the exemption of loopback.
    KAIWA_ABUSE__EXEMPT: "192.0.2.1",
    KAIWA_ABUSE__CONVERSATIONS_PER_HOUR: "[1, 0, 0]",
    KAIWA_ABUSE__TOKENS_PER_HOUR: "[0, 0, 5]",
  },
});

test("the widget solves the challenge, and a missing or used solution gets no token", async ({ site, context }) => {
  const [solved, chat] = await Promise.all([
    context.waitForEvent("request", {
      predicate: (request) => Boolean(request.postDataJSON()?.challenge),
      timeout: 60_000,
    }),
    site.open("guarded"),
  ]);
  await chat.start("I am not a robot");
  await chat.shows("I am not a robot", "#entries");
  const { challenge } = solved.postDataJSON();
  expect(await site.requestToken("guarded")).toMatchObject({ code: "challenge_required" });
  expect(await site.requestToken("guarded", { challenge })).toMatchObject({ code: "challenge_failed" });
  const token = await site.storedToken(chat.page, "guarded");
  expect(await site.requestToken("guarded", { token }), "a returning visitor is not challenged").toHaveProperty(
    "token",
  );
});

test("a blocked visitor sees a notice, and the widget does not take a new identity", async ({ site, workspace }) => {
  const chat = await site.open("shop");
  await chat.start("hello");
  await chat.shows("hello", "#entries");
  const token = await site.storedToken(chat.page, "shop");
  const { sub } = JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString());
  await workspace.admin.put("/resources/blocklist/contact", { contact: sub });
  await expect.poll(() => site.requestToken("shop", { token })).toMatchObject({ code: "blocked" });
  await chat.send("anyone there?");
  await chat.shows(BLOCKED, "#panel");
  await chat.page.reload();
  await chat.shows(BLOCKED, "#banner");
  expect(await site.storedToken(chat.page, "shop")).toBe(token);

  await workspace.admin.put("/resources/blocklist/network", { network: "127.0.0.1" });
  await expect.poll(() => site.requestToken("shop")).toMatchObject({ code: "blocked" });
  const newcomer = await site.open("guarded");
  await newcomer.shows(BLOCKED, "#panel");
  await checkPage(newcomer.page, "widget-blocked");
});

test("a rate-limited visitor sees the reason", async ({ site }) => {
  const chat = await site.open("shop");
  await chat.start("hello");
  await chat.shows("hello", "#entries");
  await chat.end();
  await chat.page.locator("#again").click();
  await chat.start("one more");
  await chat.shows(LIMITED, "#banner");
  await checkPage(chat.page, "widget-limited");

  await expect.poll(() => site.requestToken("shop"), { intervals: [10] }).toMatchObject({ code: "rate_limited" });
  // Another widget needs a new token. It has no challenge, which would take a random time to solve.
  await (await site.open("outlet")).shows(LIMITED, "#panel");
});
