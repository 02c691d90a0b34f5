import type { Page } from "@playwright/test";
import { checkScreen, DESKTOP, expect, test } from "./support";
import { controls } from "./support/settings";

const navigation = (page: Page) => page.getByRole("navigation", { name: "Settings" });
const searchBox = (page: Page) => page.getByRole("searchbox", { name: "Search settings" });

async function find(page: Page, text: string) {
  await searchBox(page).fill(text);
  await page.keyboard.press("Enter");
}

test("the overview shows eight areas and their health", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/settings", { account: true });
  const area = (name: string) => page.getByRole("region", { name, exact: true });
  await expect(navigation(page).locator("summary")).toHaveCount(8);
  await expect(area("AI")).toContainText("No provider is connected");
  await workspace.admin.put("/resources/llm_provider/local", { url: "https://llm.example/v1", model: "small" });
  await expect(area("AI")).toContainText("1 provider");
  await checkScreen(page, "settings-overview");

  await area("AI").getByRole("link", { name: "AI overview" }).click();
  await expect(page.getByRole("link", { name: /^AI providers 1 set up/ })).toBeVisible();
  await checkScreen(page, "settings-ai");

  await test.step("one area is open at a time", async () => {
    const link = (name: string) => navigation(page).getByRole("link", { name, exact: true });
    await navigation(page).locator("summary", { hasText: "Conversations" }).press("Enter");
    await expect(link("AI tools")).toHaveCount(0);
    await link("Tags").click();
    await expect(page).toHaveURL("/settings/tags");
  });

  await test.step("the URLs of pages that have moved still work", async () => {
    await page.goto("/automation/ai-agents/new?from=bookmark");
    await expect(page).toHaveURL("/settings/ai-agents/new?from=bookmark");
    await page.goto("/knowledge/search");
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("Article search");
  });
});

test("the search leads to the field", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/settings", { account: true });
  const { field, link } = controls(page);

  await test.step("on a page, chosen by keyboard", async () => {
    await searchBox(page).fill("time zone");
    const result = navigation(page).getByRole("button", { name: /^Time zone.*Workspace$/ });
    await expect(result).toBeVisible();
    await checkScreen(page, "settings-search", { sizes: [DESKTOP] });
    await searchBox(page).press("ArrowDown");
    await expect(result).toBeFocused();
    await page.keyboard.press("Enter");
    await expect(page.getByRole("button", { name: /Time zone/ })).toBeFocused();
  });

  await test.step("in a folded section", async () => {
    await find(page, "workspace id");
    await expect(field("Workspace ID")).toBeFocused();
  });

  await test.step("in the only item of a list", async () => {
    await find(page, "signature");
    await expect(page).toHaveURL(/settings\/email\/mailboxes\//);
    await expect(field("Signature")).toBeFocused();
    await checkScreen(page, "settings-search-field", { sizes: [DESKTOP] });
  });

  await test.step("in the item that the user chooses", async () => {
    for (const name of ["north", "south"])
      await workspace.admin.put(`/resources/widget/${name}`, { origins: ["https://shop.example"] });
    await find(page, "widget logo");
    await expect(page.getByText("Choose the item whose “Logo”")).toBeVisible();
    await link("South").click();
    await expect(page.getByText("Logo", { exact: true })).toBeInViewport();
  });
});

test("the command menu finds settings, but only those that the user may open", async ({ ada, mia, open }) => {
  async function command(page: Page, text: string) {
    await expect(page.getByRole("navigation", { name: "Main" })).toBeVisible();
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox", { name: "Command" }).fill(text);
  }
  const admin = await open(ada, "/contacts");
  await command(admin, "saved replies");
  await expect(admin.getByRole("menuitem").first()).toContainText("Canned responses");
  await checkScreen(admin, "settings-commands", { sizes: [DESKTOP] });
  await admin.getByRole("menuitem").first().click();
  await expect(admin).toHaveURL("/settings/canned-responses");

  const agent = await open(mia, "/contacts", { account: true });
  await command(agent, "2fa");
  await expect(agent.getByRole("menuitem")).toHaveText([/^Two-factor authentication/, /^Search for/]);
  await agent.keyboard.press("Enter");
  await expect(agent).toHaveURL("/account");
  await expect(agent.getByRole("region", { name: "Two-factor authentication" })).toBeFocused();
});

test.describe("in Japanese", () => {
  test.use({ locale: "ja" });

  test("the search finds a field", async ({ ada, open }) => {
    const page = await open(ada, "/settings", { account: true });
    await expect(page.getByText("プロバイダーは未接続です")).toBeVisible();
    await checkScreen(page, "settings-overview-ja", { sizes: [DESKTOP] });
    await page.getByRole("searchbox", { name: "設定を検索" }).fill("署名の設定");
    await page.keyboard.press("Enter");
    await expect(controls(page).field("署名")).toBeFocused();
  });
});

test("an agent reads and searches the knowledge base, but cannot edit it", async ({ workspace, mia, open }) => {
  const article = (title: string, text: string) => ({ title: { en: title }, text: { en: text } });
  await workspace.admin.put("/resources/article/kettles", article("Descaling a kettle", "Use **citric acid**."));
  await workspace.admin.put("/resources/article/limits", {
    ...article("Refund limits", "Ask a lead."),
    internal: true,
  });
  const page = await open(mia);
  const { link } = controls(page);
  await link("Knowledge").click();
  await expect(page.getByRole("row", { name: /Refund limits/ })).toContainText("Internal");
  await expect(link("New article")).toHaveCount(0);
  await checkScreen(page, "knowledge-library");
  await page.getByRole("main").getByRole("searchbox").fill("citric acid");
  await expect(link("Refund limits")).toHaveCount(0);
  await link("Descaling a kettle").click();
  await expect(page.getByRole("main").locator("strong")).toHaveText("citric acid");
  await expect(page.getByRole("main").getByRole("textbox")).toHaveCount(0);
  await checkScreen(page, "knowledge-library-article", { sizes: [DESKTOP] });
});

test("the search finds items by name, and fields that the API's schema generates", async ({ ada, open }) => {
  const page = await open(ada, "/settings", { account: true });
  for (const [text, url] of [
    ["wholesale", "/settings/tags/edit?name=wholesale"],
    ["billing questions", "/automation/routing/0"],
    ["ken sato", /\/settings\/people\/agt_/],
  ] as const) {
    await find(page, text);
    await expect(page).toHaveURL(url);
  }
  await searchBox(page).fill("billing");
  await expect(navigation(page).getByRole("button", { name: /^Billing .*Queues$/ })).toBeVisible();
  await checkScreen(page, "settings-search-items", { sizes: [DESKTOP] });
  await find(page, "sticker");
  await expect(page.getByText("Choose the item whose “Sticker")).toBeVisible();
});
