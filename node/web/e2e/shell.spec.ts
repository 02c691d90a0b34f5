import { gzipSync } from "node:zlib";
import { LANGUAGES } from "../scripts/catalogs";
import { checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { press, userMenu } from "./support/auth";

const FIRST_LOAD_BUDGET_BYTES = 350_000;

for (const language of LANGUAGES) {
  test(`the first load of the inbox is at most 350 kB with gzip in ${language}`, { tag: "@smoke" }, async ({
    workspace,
    sue,
    open,
    page,
  }) => {
    await workspace.email({ subject: "Broken teapot", text: "It arrived in pieces." });
    const sizes: Promise<number>[] = [];
    page.on("response", (response) => {
      // Leaves out API calls, and the chunks that are cached in the background once the inbox is usable.
      if (response.request().resourceType() === "fetch") return;
      sizes.push(fetch(response.url()).then(async (copy) => gzipSync(await copy.arrayBuffer()).length));
    });
    await page.addInitScript((tag) => localStorage.setItem("kaiwa:language", tag), language);
    await open(sue, "/inbox/all", { page });
    await expect(page.getByText("Broken teapot")).toBeVisible();
    await expect(page.locator("html")).toHaveAttribute("lang", language);
    await page.evaluate(() => document.fonts.ready);
    const total = (await Promise.all(sizes)).reduce((sum, size) => sum + size);
    console.log(`first load in ${language}: ${total} bytes in ${sizes.length} files`);
    expect(total).toBeLessThanOrEqual(FIRST_LOAD_BUDGET_BYTES);
  });
}

test("the gallery's components are accessible and work by keyboard", async ({ cluster, page }) => {
  await page.goto(`${cluster.running.url}/gallery`);
  await expect(page.getByRole("heading", { name: "Design system" })).toBeVisible();
  await checkScreen(page, "gallery");

  await press(page, "Picker");
  await page.keyboard.type("gift");
  await expect(page.getByRole("option", { name: "Create “gift”" })).toHaveAttribute("data-focused");
  await page.keyboard.press("Enter");
  await page.getByRole("option", { name: "refund" }).click();
  await expect(page.getByRole("option", { selected: true })).toHaveText(["gift"]);
  await checkScreen(page, "picker", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");
  await expect(page.getByRole("button", { name: "Picker" })).toBeFocused();

  await press(page, "Menu");
  await page.getByRole("menuitem", { name: "Snooze" }).click();
  await press(page, "Undo");
  await expect(page.getByText("Reopened")).toBeVisible();
  await press(page, "Menu");
  await page.getByRole("menuitem", { name: "Erase contact" }).click();
  await expect(page.getByRole("button", { name: "Cancel" })).toBeFocused();
});

test("navigation follows permissions, and works by keyboard and on a phone", async ({ workspace, mia, sue, open }) => {
  const page = await open(mia, "/account/nothing");
  const rail = page.getByRole("navigation", { name: "Main" });
  await expect(page).toHaveTitle("Page not found · kaiwa");
  await expect(rail.getByRole("link")).toHaveText(["Inbox", "Contacts", "Search", "Knowledge"]);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("main")).toBeFocused();
  await page.keyboard.type("gi");
  await expect(page).toHaveURL("/inbox/mine");
  await userMenu(page).press("?");
  await expect(page.getByRole("dialog")).toContainText("Go to Contacts");
  await checkScreen(page, "shortcuts");

  const email = await workspace.email({ subject: "Broken teapot", text: "It arrived in pieces." });
  const phone = await open(sue, "/inbox/all", { viewport: PHONE });
  await phone.getByRole("link", { name: "Live", exact: true }).click();
  await expect(phone).toHaveURL(/\/live/);
  await phone.goto(email.path);
  await expect.poll(() => phone.getByRole("main").boundingBox()).toEqual({ x: 0, y: 0, ...PHONE });
});

test("theme and language persist, and the theme applies before the application loads", async ({ mia, open }) => {
  const page = await open(mia);
  await userMenu(page).click();
  await checkScreen(page, "user-menu", { sizes: [DESKTOP] });
  await page.getByRole("menuitemradio", { name: "Dark" }).click();
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
  await userMenu(page).click();
  await page.getByRole("menuitemradio", { name: "日本語" }).click();
  await expect(page.getByRole("link", { name: "受信トレイ" })).toBeVisible();
  await expect(page.locator("html")).toHaveAttribute("lang", "ja");
  await page.route("**/assets/*.js", (route) => route.abort());
  await page.reload();
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
});

test("a screen whose code is gone offers a reload", async ({ mia, open, page }) => {
  await page.route("**/assets/AccountPage-*.js", (route) => route.fulfill({ status: 404 }));
  await open(mia, "/account", { page });
  await expect(page.getByText("kaiwa was updated")).toBeVisible();
  await expect(userMenu(page)).toBeVisible();
  await checkScreen(page, "page-error");
  await page.unrouteAll();
  await press(page, "Reload");
  await expect(page.getByRole("heading", { name: "Your account" })).toBeVisible();
});

test.describe("when the node that served the page is down", () => {
  test.use({ nodes: 1 });

  test("screens that were never opened still load", async ({ cluster, mia, open, page }) => {
    const finished: string[] = [];
    page.on("requestfinished", (request) => finished.push(new URL(request.url()).pathname));
    await open(mia, "/inbox/mine", { page });
    const list = String(await page.locator("meta[name=kaiwa-chunks]").getAttribute("content"));
    const chunks = (await (await fetch(new URL(list, page.url()))).text()).split(" ");
    await expect.poll(() => chunks.filter((path) => !finished.includes(path)), { timeout: 60_000 }).toEqual([]);
    await cluster.node(1).kill();
    await page.keyboard.type("ga");
    await expect(page.getByRole("heading", { name: "Your account" })).toBeVisible();
  });
});
