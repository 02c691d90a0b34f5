// Follows every link of the application in Japanese, and fails on English text.

import type { Request } from "@playwright/test";
import { checkScreen, expect, type Page, test } from "./support";
import { findEnglish } from "./support/english";

/** Text that is rightly not Japanese. */
const ALLOWED = new RegExp(
  `\\b(?:${[
    // Codes, keys, products and a language's own name.
    "[A-Z]{3,}|Ctrl|Alt|Shift|Enter|Esc|Chrome|Linux|Google Gemini|Mistral|OpenRouter|Ollama|English",
    "Apple Push Notification service",
    // Values that other systems read: a claim, a channel, headers, and the label of a WhatsApp button.
    "groups|voice|authorization|x-line-signature|Options",
    // The names of the test tenant's keys.
    "test|Key",
  ].join("|")})\\b`,
  "g",
);

test.use({ locale: "ja", timezoneId: "Asia/Tokyo" });

/** Returns a function that waits until the page has loaded its code and data, with all folded sections open. */
function settler(page: Page) {
  const pending = new Set<Request>();
  // Chunks are also fetched in the background, for the cache.
  page.on("request", (request) => {
    if (request.resourceType() === "script" || /\/(v1\/|openapi)/.test(request.url())) pending.add(request);
  });
  page.on("requestfinished", (request) => pending.delete(request));
  page.on("requestfailed", (request) => pending.delete(request));
  return async () => {
    let quiet = 0;
    const isSettled = async () => {
      const isBusy = await page.evaluate(() => {
        const busy = document.querySelector("[role=progressbar]:not([aria-valuenow]), details:not([open], nav *)");
        for (const details of document.querySelectorAll<HTMLDetailsElement>("details:not(nav *)")) details.open = true;
        return Boolean(busy) || !document.querySelector("main");
      });
      quiet = isBusy || pending.size ? 0 : quiet + 1;
      return quiet >= 3;
    };
    await expect.poll(isSettled, { message: `${page.url()} has loaded`, intervals: [50] }).toBe(true);
  };
}

/** Visits each page whose path matches `within` and that links lead to from `starts`. Returns their number. */
async function walk(page: Page, within: RegExp, starts: string[]): Promise<number> {
  // One page stands for all that differ only in an ID or a query.
  const kindOf = (href: string) => href.replace(/[?#].*/, "").replace(/\/(\d+|[a-z]{3}_\w+)\b/g, "/ID");
  const pages = new Map(starts.map((href) => [kindOf(href), href]));
  const settle = settler(page);
  await settle();
  const english = new Map<string, string>();
  for (const href of pages.values()) {
    await page.evaluate((to) => history.pushState(history.state, "", to), href);
    await settle();
    for (const text of await findEnglish(page, ALLOWED)) if (!english.has(text)) english.set(text, href);
    const links = await page.locator("a[href^='/']").evaluateAll((all) => all.map((a) => a.getAttribute("href") ?? ""));
    for (const link of links) if (within.test(link) && !pages.has(kindOf(link))) pages.set(kindOf(link), link);
  }
  expect.soft([...english].map(([text, href]) => `${href}: ${text}`)).toEqual([]);
  return pages.size;
}

for (const [name, within, starts, least] of [
  [
    "the inbox",
    /^\/(inbox|conversations|contacts|companies|search|account|knowledge|dialer)\b/,
    ["/inbox/all", "/conversations/1", "/conversations/2", "/account"],
    15,
  ],
  ["supervision", /^\/(live|reports|workforce|quality)\b/, ["/live"], 25],
  ["automation", /^\/automation\b/, ["/automation"], 10],
  ["settings", /^\/settings\b/, ["/settings"], 60],
] as const) {
  test(`no English is left in ${name}`, async ({ workspace, ada, open }) => {
    test.setTimeout(300_000);
    await workspace.admin.put("/resources/modules/default", {
      phone: true,
      outbound: true,
      workforce: true,
      quality: true,
    });
    await workspace.chat("山田 花子", "抹茶はありますか？");
    await workspace.email({ name: "佐藤 健", from: "sato@example.org", subject: "急須", text: "割れて届きました。" });
    const page = await open(ada, starts[0], { account: true });
    expect(await walk(page, within, [...starts])).toBeGreaterThanOrEqual(least);
  });
}

test("the server's reasons are in Japanese", async ({ workspace, ada, mia, open }) => {
  test.slow();
  await workspace.load(`channel = [{ name = "sms", sending_limits = { blocked_destinations = ["+81"] } }]`);
  const { id, path } = await workspace.message({
    account: "sms",
    from: "+819012345678",
    name: "山田 花子",
    text: "届きません",
  });
  await mia.update(id, { assignee: await mia.id() });
  await mia.send(id, "お調べします");
  const inbox = await open(mia, path);
  await expect(inbox.getByRole("log")).toContainText("この番号に送信できません");
  expect.soft(await findEnglish(inbox, ALLOWED)).toEqual([]);
  await checkScreen(inbox, "ja-undelivered");

  const page = await open(ada, "/settings/streams/new", { account: true });
  await page.getByRole("textbox").first().fill("配信");
  await page.getByRole("textbox", { name: "サーバー" }).fill("サーバー");
  await page.getByRole("textbox", { name: "トピック" }).fill("kaiwa");
  await page.getByRole("button", { name: "作成" }).click();
  await expect(page.getByText(/HOST:PORT ?の形式で入力してください|形式が正しくありません/).first()).toBeVisible({
    timeout: 10_000,
  });
  await settler(page)();
  expect.soft(await findEnglish(page, ALLOWED)).toEqual([]);
  await checkScreen(page, "ja-generated-form");
});
