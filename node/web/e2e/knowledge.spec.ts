import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { marked } from "marked";
import { checkScreen, expect, type Page, REPOSITORY, type Schemas, test, type Workspace } from "./support";
import { CustomerChat, checkPage } from "./support/chat";
import { controls } from "./support/settings";

const PICTURE = `<svg xmlns="http://www.w3.org/2000/svg" width="480" height="140">
  <rect width="480" height="140" fill="#d6f1df"/><circle cx="240" cy="70" r="45" fill="#218358"/></svg>`;
const RETURNS = `You can return unopened tea within **30 days**. See also [delivery](delivery).

## How to return

1. Print the label.
2. Drop off the parcel.

> Keep the receipt until your refund arrives.

## Fees

| Region | Fee |
|---|---|
| Japan | Free |
| Elsewhere | $8 |`;

const SITE = `
  article_category = [
    { name = "orders", title = { en = "Orders", ja = "ご注文" }, description = { en = "Delivery, returns and refunds" } },
    { name = "tea", title = { en = "Tea and teaware" }, description = { en = "Get the most from every leaf" } },
  ]
  help_center = [{ name = "default", title = { en = "Hana Tea Help" }, published = true, color = "#1f6f5c", widget = "help", website_url = "https://hana.example" }]
  widget = [{ name = "help", origins = ["*"], articles = true, color = "#1f6f5c" }]
  article = [
    { name = "returns", category = "orders", title = { en = "Returning an item", ja = "返品について" }, text = { en = ${JSON.stringify(RETURNS)}, ja = "30日以内に返品できます。" } },
    { name = "delivery", category = "orders", title = { en = "Delivery times" }, text = { en = "Parcels arrive in two to four days." } },
    { name = "brewing", category = "tea", title = { en = "Brewing sencha", ar = "تحضير الشاي" }, text = { en = "Use water at 70 °C.", ar = "استخدم ماء ساخنًا." } },
    { name = "limits", internal = true, title = { en = "Secret return limits" }, text = { en = "Accept a return of an item for 45 days." } },
  ]`;

const siteUrl = async ({ admin }: Workspace) =>
  (await admin.get<Schemas["HelpCenterStatus"]>("/knowledge/help-center")).url;
const stored = ({ admin }: Workspace, name: string) =>
  admin.get<Schemas["EditableArticle"]>(`/knowledge/articles/${name}`);
const status = (page: Page) => page.getByRole("region", { name: "Status" });

async function choose(page: Page, button: string, files: Parameters<Page["setInputFiles"]>[1]) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), controls(page).button(button).click()]);
  await chooser.setFiles(files);
}

async function publish(page: Page) {
  await controls(page).button("Publish").click();
  await expect(status(page).getByText("Published", { exact: true })).toBeVisible();
}

test("task 44: an administrator writes an article and publishes a help center", async ({
  workspace,
  ada,
  open,
  page,
}) => {
  await workspace.admin.put("/resources/widget/shop", { origins: ["https://hana.example"] });
  const author = await open(ada, "/inbox/mine", { account: true });
  const { button, link, field, option } = controls(author);
  await link("Knowledge").click();
  await link("New article").click();
  await field("Title").fill("Returning an item");
  await field("Text").pressSequentially("You have **30 days**.\n## Steps\n1. Pack it.\nSend it.\n\n");
  await choose(author, "Insert image", {
    name: "return-label.svg",
    mimeType: "image/svg+xml",
    buffer: Buffer.from(PICTURE),
  });
  await expect(author.getByRole("img", { name: "return label" })).toBeVisible();
  await author.getByRole("button", { name: /^Category/ }).click();
  await author.getByRole("dialog").locator("input").fill("Orders");
  await author.getByRole("option", { name: /Orders/ }).click();
  await button("Add translation").click();
  await option("Japanese").click();
  await field("Title").fill("返品について");
  await button("Publish").click();
  await expect(author.getByText("The Japanese version needs a title and a text.")).toBeVisible();
  await field("Text").pressSequentially("期限は");
  for (const text of ["「30日」", "です。"]) {
    await button("Bold").click();
    await author.keyboard.type(text);
  }
  await publish(author);
  await expect(author).toHaveURL(/name=returning-an-item/);
  await author.getByRole("tab", { name: "English" }).click();
  await checkScreen(author, "knowledge-editor");

  expect((await page.request.get(`${await siteUrl(workspace)}/en`)).status()).toBe(404);
  await link("Set up your help center").click();
  await choose(author, "Upload image", { name: "logo.svg", mimeType: "image/svg+xml", buffer: Buffer.from(PICTURE) });
  await expect(author.getByRole("img", { name: "Logo" })).toBeVisible();
  await button("Publish help center").click();
  await expect(author.getByText("Changes saved")).toBeVisible();
  await checkScreen(author, "knowledge-settings");

  const chat = await CustomerChat.visit(page, String(await link("Open help center").getAttribute("href")));
  await expect(page.getByRole("heading", { name: "Orders" })).toBeVisible();
  await page.getByRole("link", { name: "Returning an item" }).click();
  await expect(page.locator("article :is(strong, h2, li)")).toHaveText(["30 days", "Steps", "Pack it.", "Send it."]);
  await expect(page.getByRole("img", { name: "return label" })).toHaveJSProperty("naturalWidth", 480);
  await expect(page.locator(".brand img")).toHaveJSProperty("naturalWidth", 256);
  await checkScreen(page, "help-first-article");
  await page.locator("summary", { hasText: "English" }).click();
  await page.getByRole("link", { name: "日本語" }).click();
  await expect(page.locator("article strong")).toHaveText("「30日」");
  await chat.launcher.click();
  await chat.start("送料は？");
  await chat.shows("送料は？");
});

test.describe("with a help center", () => {
  test.use({ tenantExtra: SITE });

  test("a visitor searches and votes without JavaScript, behind a custom domain", async ({
    workspace,
    ada,
    open,
    newPage,
  }) => {
    const url = await siteUrl(workspace);
    const proxy = createServer((incoming, outgoing) => {
      const forward = request(url + incoming.url, { method: incoming.method, headers: incoming.headers });
      incoming
        .pipe(forward)
        .on("response", (answer) => answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers)));
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    try {
      const origin = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
      const page = await newPage({ javaScriptEnabled: false, locale: "fr" });
      await page.goto(origin);
      await page.getByRole("searchbox").fill("return an item");
      await page.keyboard.press("Enter");
      await expect(page.getByRole("heading", { name: "Search results" })).toBeVisible();
      await expect(page.getByRole("main")).not.toContainText("Secret");
      await page.getByRole("link", { name: "Returning an item" }).click();
      await expect(page).toHaveURL(`${origin}/en/articles/returns`);
      await page.getByRole("button", { name: "No" }).click();
      await expect(page.getByRole("status")).toContainText("Thank you");
    } finally {
      proxy.close().closeAllConnections();
    }
    const author = await open(ada, "/knowledge/articles", { account: true });
    await expect(author.getByRole("row", { name: /Returning an item.*Helpful 0 Not helpful 1/ })).toBeVisible();
    await checkScreen(author, "knowledge-articles");
    await author.getByRole("searchbox", { name: "Filter by title" }).fill("返品");
    await expect(author.locator("tbody tr")).toHaveCount(1);
    await controls(author).link("Categories").click();
    await expect(author.getByRole("row", { name: /Orders.*refunds 2/ })).toBeVisible();
    await checkScreen(author, "knowledge-categories");
  });

  test("every kind of page is accessible, also with a light brand color", async ({ workspace, page }) => {
    const url = await siteUrl(workspace);
    const pages = {
      home: "en",
      category: "en/categories/orders",
      article: "en/articles/returns",
      search: "en/search?q=xylophone",
      missing: "en/articles/limits",
      rtl: "ar/articles/brewing",
    };
    for (const [name, path] of Object.entries(pages)) {
      if (name === "rtl") {
        await workspace.admin.put("/resources/help_center/default", {
          title: { en: "Hana" },
          published: true,
          color: "#ffe629",
        });
        await siteUrl(workspace);
      }
      expect((await page.goto(`${url}/${path}`))?.status()).toBe(name === "missing" ? 404 : 200);
      await checkScreen(page, `help-${name}`);
    }
  });

  test("changes stay private until they are published, and survive reloads and conflicts", async ({
    workspace,
    ada,
    open,
    request,
  }) => {
    const live = async () => (await request.get(`${await siteUrl(workspace)}/en/articles/delivery`)).text();
    const page = await open(ada, "/knowledge/articles/edit?name=delivery", { account: true });
    const { button, field, link } = controls(page);
    await field("Text").fill("Parcels arrive tomorrow.");
    await link("Back").click();
    await expect(page.getByRole("row", { name: /Delivery times/ })).toContainText("Unpublished changes");
    await page.reload();
    await link("Delivery times").click();
    await expect(field("Text")).toHaveText("Parcels arrive tomorrow.");
    expect(await live()).not.toContain("tomorrow");

    const { article, draft_version, base_version } = await stored(workspace, "delivery");
    await workspace.admin.put("/knowledge/articles/delivery/draft", {
      article: { ...article, keywords: ["post"] },
      draft_version,
      base_version,
    });
    await field("Title").fill("Fast delivery");
    await button("Overwrite").click();
    await publish(page);
    expect(await live()).toMatch(/Fast delivery.*tomorrow/s);

    await button("History").click();
    await expect(page.getByRole("dialog", { name: "History" })).toContainText("two to four days");
    await checkScreen(page, "knowledge-history");
    await page.getByRole("button", { name: /^Revert/ }).click();
    await expect(field("Text")).toContainText("two to four days");
    await expect(status(page)).toContainText("Draft saved");
    expect(await live()).toContain("tomorrow");

    const act = async (name: string) => {
      await button("More actions").click();
      await page.getByRole("menuitem", { name, exact: true }).click();
    };
    await act("Discard unpublished changes");
    await expect(field("Text")).toContainText("tomorrow");
    await act("Unpublish");
    await expect.poll(live).toContain("Page not found");
    await act("Delete");
    await button("Delete").click();
    await expect(page.locator("tbody tr")).toHaveCount(3);
  });

  test("a prefilled article gets a free name, a link and a table", async ({ workspace, ada, open }) => {
    const page = await open(ada, "/knowledge/articles/new?title=Returns&questions=Hi, how?%0AWhen?", { account: true });
    const { button, field, option } = controls(page);
    await button("Link to an article").click();
    await option("Delivery times").click();
    await expect(field("Text")).toBeFocused();
    await page.keyboard.type(" vary.\n");
    await button("Insert table").click();
    await page.keyboard.type("A");
    await button("Markdown source").click();
    const text = "[Delivery times](delivery) vary.\n\n| A | |\n| - | - |\n| | |";
    await expect(field("Markdown source")).toHaveValue(text);
    await button("Save draft").click();
    await expect(page).toHaveURL(/name=returns-2/);
    expect(await stored(workspace, "returns-2")).toMatchObject({
      published_version: 0,
      article: { text: { en: text }, questions: { en: ["Hi, how?", "When?"] } },
    });
  });

  test("customers read articles in the widget, and agents insert a link", async ({ workspace, mia, open, page }) => {
    const url = await siteUrl(workspace);
    const widget = await CustomerChat.visit(page, `${url}/en`);
    await widget.launcher.click();
    const articles = page.locator("#articles");
    await articles.getByRole("searchbox").fill("return an item");
    await articles.getByText("Returning an item").click();
    await expect(articles.getByRole("link", { name: "delivery" })).toHaveAttribute(
      "href",
      `${url}/en/articles/delivery`,
    );
    await articles.getByRole("cell", { name: "Free" }).scrollIntoViewIfNeeded();
    await expect(articles).not.toContainText("Secret");
    await checkPage(page, "knowledge-widget");

    const chat = await workspace.chat("Ann Lee", "Can I return an item?");
    await mia.accept(chat.id);
    const inbox = await open(mia, chat.path);
    await inbox.locator("summary", { hasText: "Returning an item" }).click();
    await controls(inbox).button("Insert link").click();
    await controls(inbox).button("Insert text").click();
    await inbox.getByRole("cell", { name: "Free" }).scrollIntoViewIfNeeded();
    await checkScreen(inbox, "knowledge-inbox");
    await controls(inbox).button("Send").click();
    const sent = async () => (await chat.messages()).at(-1);
    await expect.poll(sent).toContain(`[Returning an item](${url}/en/articles/returns)`);
    expect(await sent()).toContain("within **30 days**");
  });
});

async function importFolder(page: Page, directory: string) {
  await choose(page, "Choose a folder", directory);
  await page.getByText("Publish right away").click();
  await controls(page).button("Import").click();
  await expect(page.getByText(/^Imported/)).toBeVisible({ timeout: 60_000 });
}

test("an import links files, translations and images, and reports what it left out", async ({
  workspace,
  ada,
  open,
  directory,
}) => {
  for (const [path, content] of Object.entries({
    "orders/returns.md":
      "# Returns\n\nSee\n[`fees`](../fees.md#eu) or [this](gone.md).\n\n![Label](../img/a%20b.svg) ![Box](box.png)\n\n:::tip\nBe quick.\n:::",
    "orders/returns.ja.md":
      '# 返品\n\n{{< hint >}}\n[料金]({{< relref "fees" >}}) <b style="color: red">無料</b>\n{{< /hint >}}',
    "fees.md": "---\ntitle: Fees\ndraft: true\n---\n{{< table >}}",
    "limits.md": "---\ninternal: true\n---\n45 days",
    "broken.md": "---\ntitle: [\n---\nText",
    "latin1.md": Buffer.from("Café au lait", "latin1"),
    "prices.pdf": "%PDF",
    "img/a b.svg": PICTURE,
  })) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  }
  const page = await open(ada, "/knowledge/import", { account: true });
  await importFolder(page, directory);
  await expect(page.locator("tbody tr")).toHaveText([
    /broken.*front matter.*Not imported/,
    /latin1.*UTF-8/,
    /prices.*Skipped/,
    /fees.*\{\{< table.*Draft/,
    /returns.md.*box.png.*gone.md.*Published/,
    /limits.*Published/,
    /returns.ja.*Published/,
  ]);
  await checkScreen(page, "knowledge-import");
  const { article } = await stored(workspace, "returns");
  expect(article).toMatchObject({ title: { en: "Returns", ja: "返品" }, category: "orders" });
  expect(article.text.en?.replace(/\/help\/\w+\/images\/\w+/, "IMAGE")).toBe(
    "See [`fees`](fees#eu) or this.\n\n![Label](IMAGE) Box\n\n> **Tip**\n>\n> Be quick.",
  );
  expect(article.text.ja).toBe("> [料金](fees) **無料**");
  expect(await stored(workspace, "limits")).toMatchObject({ is_public: false });
  await controls(page).button("Import").click();
  await expect(page.getByText("already exists")).toHaveCount(4);
});

test("the READMEs of npm packages keep their text through an import", async ({ ada, mia, open, directory, page }) => {
  const names = ["idb-keyval", "libphonenumber-js", "marked", "uplot", "ws", "yaml"];
  for (const name of names) cpSync(`${REPOSITORY}/node/web/node_modules/${name}/README.md`, `${directory}/${name}.md`);
  await importFolder(await open(ada, "/knowledge/import", { account: true }), directory);
  const textOf = (html: string) =>
    page.evaluate((html) => {
      const { body } = new DOMParser().parseFromString(html, "text/html");
      const title = body.querySelector("h1");
      title?.replaceWith(...title.querySelectorAll("img"));
      for (const image of body.querySelectorAll("img")) image.replaceWith(image.alt);
      return body.textContent.replace(/[\s☑☐]/g, "").split(".");
    }, html);
  for (const name of names) {
    const { html } = await mia.get<Schemas["ArticleContent"]>(`/v1/articles/${name}/content`);
    const original = marked.parse(readFileSync(`${directory}/${name}.md`, "utf8"), { async: false });
    expect.soft(await textOf(html), name).toEqual(await textOf(original));
  }
});
