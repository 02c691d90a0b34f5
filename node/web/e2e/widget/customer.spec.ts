// What a customer does in the widget. Links are in `formatting.spec.ts`.

import { readFileSync } from "node:fs";
import { test as base, expect } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { PHONE } from "../support/screen";

const test = base.extend<{ chat: CustomerChat }>({
  chat: async ({ workspace, page, serve }, use) => {
    const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
    await chat.launcher.click();
    await use(chat);
  },
});

test.use({
  timezoneId: "Asia/Tokyo",
  tenantExtra: `widget = [{ name = "shop", title = { en = "Hana Tea" }, color = "#1f6f5c" }]`,
});

test("a customer gets an answer, rates it, keeps the transcript and finds the chat again", async ({
  chat,
  page,
  workspace,
  mia,
  sue,
}) => {
  await expect(chat.newChat).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(chat.firstMessage).toBeFocused();
  await page.keyboard.type("Do you ship to Norway?\n");
  await expect(chat.input).toBeFocused();
  const id = await mia.accept();
  await mia.send(id, "We do! It takes three to five days.");
  await mia.send(id, "The rates are at https://hanatea.example/shipping.");
  await chat.shows(/Mia Berg joined\s+Mia Berg\s+MB\s+We do!/);
  await expect(page.locator("#title")).toHaveText("Mia Berg");

  await test.step("the menu works by keyboard", async () => {
    await page.locator("#menu").press("Enter");
    await page.keyboard.press("Escape");
    await expect(page.locator("#menu")).toBeFocused();
    for (const key of ["Enter", "ArrowUp", "Enter"]) await page.keyboard.press(key);
    await expect(page.getByRole("button", { name: "Cancel" })).toBeFocused();
    for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
    await chat.shows("This chat has ended.");
  });

  await test.step("a star alone submits nothing", async () => {
    await page.getByRole("radio", { name: "2 out of 5" }).check();
    await checkPage(page, "widget-rating");
    await chat.rate(4, "Quick and kind");
    await chat.shows("Thank you for your rating.");
    const ratings = (await sue.entries(id)).filter(({ content }) => content.kind === "rated");
    expect(ratings).toMatchObject([{ content: { rating: 4, comment: "Quick and kind" } }]);
  });

  await test.step("the transcript has names and the customer's time zone", async () => {
    const [download] = await Promise.all([page.waitForEvent("download"), chat.menu("Download transcript")]);
    const text = readFileSync(await download.path(), "utf8");
    for (const part of ["Hana Tea", "Mia Berg", "Asia/Tokyo", "Do you ship to Norway?"]) expect(text).toContain(part);
    expect(text).not.toMatch(/visitor-|web_chat/);
    await chat.menu("Email transcript");
    await page.keyboard.type("ann@example.org\n");
    await chat.shows("on its way to ann@example.org");
    await workspace.mailbox.receive("ann@example.org", "Do you ship to Norway?");
  });

  await page.getByRole("button", { name: "New conversation" }).click();
  await expect(chat.firstMessage).toBeFocused();
  await page.reload();
  await chat.shows("The rates are at", "#history");
  await checkPage(page, "widget-history");
  await page.getByRole("button", { name: /Mia Berg/ }).click();
  await chat.shows("Do you ship to Norway?", "#entries");
});

test("a message left while agents are away is answered, and the next visit shows it", async ({
  chat,
  page,
  context,
  mia,
}) => {
  await chat.shows(/We're away\s+Leave a message/);
  await chat.start("Is the blue teapot back?");
  await chat.shows("Leave your email address", "#away");
  const site = page.url();
  await page.goto("about:blank");
  const id = await mia.accept();
  await mia.send(id, "Yes, since today.");
  await mia.close(id, { disposition: "Answered" });
  const later = await CustomerChat.visit(await context.newPage(), site);
  await later.page.getByRole("button", { name: "Open chat (1 unread)" }).click();
  await later.page.getByRole("button", { name: /Yes, since today.*Unread/ }).click();
  await later.shows("Yes, since today.", "#entries");
  await later.launcher.click();
  await expect(later.launcher).toHaveAccessibleName("Open chat");
});

test("bots and automatic messages are labeled", async ({ chat, page, workspace }) => {
  await workspace.load(`
    queue = [{ name = "Support", greeting = "Thanks for writing." }]
    agent = [{ name = "Teabot", attributes = { bot = true }, queues = ["Support"], disconnect_grace = "5m" }]`);
  await chat.start("Where is my order?");
  const bot = workspace.staff("Teabot");
  await bot.send(await bot.accept(), "What is your order number?");
  await chat.shows(/Automated\s+Thanks for writing/);
  await chat.shows(/Teabot\s+Bot\s+What is your order number/);
  await checkPage(page, "widget-bot");
  await page.getByRole("button", { name: "Talk to a person" }).click();
  await chat.shows("Waiting for an agent");
});

test("a callback needs a phone line and a valid number", async ({ chat, page, workspace, request }) => {
  const offer = page.getByRole("button", { name: "Request a callback" });
  await chat.start("Please call me.");
  await chat.shows("We're away", "#away");
  await expect(offer).toHaveCount(0);
  await workspace.load(`
    secret = [{ name = "line", value = "the-secret-of-the-voice-line" }]
    voice_line = [{ name = "line", secret = "line", country = "JP", bridge_url = "http://127.0.0.1:9", allowed_destinations = ["+81"] }]`);
  const settings = async () => (await request.get(`${workspace.url}/v1/widgets/${workspace.id}/shop`)).json();
  await expect.poll(settings).toMatchObject({ callbacks: true });
  await page.reload();
  await offer.click();
  const number = page.getByLabel("Phone number");
  await expect(number).toBeFocused();
  await page.keyboard.type("asdf\n");
  await expect(number).toHaveAccessibleDescription(/Enter a valid phone number/);
  await checkPage(page, "widget-callback");
  await number.fill("０９０ 1234 5678");
  await number.press("Enter");
  await chat.shows("We'll call you at 090 1234 5678");
  await expect(offer).toHaveCount(0);
});

test("files are staged, can be removed, and survive a failed upload", async ({ chat, page, mia }) => {
  await chat.openForm();
  const staged = page.locator("#attachments li");
  const buffer = await chat.launcher.screenshot();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), page.getByLabel("Attach files").click()]);
  await chooser.setFiles(["mug.png", "private.png"].map((name) => ({ name, mimeType: "image/png", buffer })));
  await expect(staged.locator("canvas")).toHaveCount(2);
  await page.getByRole("button", { name: "Remove private.png" }).click();
  await chat.start("It arrived like this.");
  await expect(chat.transcript.getByRole("img", { name: "mug.png" })).toBeVisible();

  const paste = (fileName: string) =>
    chat.input.evaluate((input, name) => {
      const clipboardData = new DataTransfer();
      clipboardData.items.add(new File(["1 mug"], name));
      input.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true }));
    }, fileName);
  await paste("receipt.txt");
  await page.route(
    /\/files\?/,
    async (route) => {
      await expect(page.getByRole("progressbar", { name: "Uploading receipt.txt" })).toBeVisible();
      await route.fulfill({ status: 413, json: { code: "body_too_large" } });
    },
    { times: 1 },
  );
  await chat.input.press("Enter");
  await expect(staged).toContainText("This file is too large.");
  await checkPage(page, "widget-attachments");
  await chat.input.press("Enter");
  await expect(staged).toHaveCount(0);

  await paste("forgotten.txt");
  await page.reload();
  await chat.shows("forgotten.txt was not sent");
  const entries = await mia.entries(await mia.accept());
  expect(entries.flatMap(({ content }) => (content.kind === "file" ? content.name : []))).toEqual([
    "mug.png",
    "receipt.txt",
  ]);
});

test("the widget follows the page's language, and keeps the draft", async ({ chat, page, mia }) => {
  await chat.openForm();
  await chat.firstMessage.fill("Haben Sie Sencha?");
  await page.evaluate(() => document.documentElement.setAttribute("lang", "de-CH"));
  await page.getByRole("button", { name: "Chat starten" }).click();
  await chat.shows("Haben Sie Sencha?", "#entries");
  const id = await mia.accept();
  expect(await mia.conversation(id)).toMatchObject({ attributes: { language: "de" } });
  await chat.command("language", "ar");
  await expect(chat.input).toHaveCSS("direction", "rtl");
  await chat.send("هل يتوفر الشاي الأخضر؟");
  await mia.send(id, "نعم، تجده هنا: https://hanatea.example/sencha.");
  await chat.shows("نعم");
  await checkPage(page, "widget-arabic");
  await chat.command("language");
  await expect(page.locator("kaiwa-widget")).toHaveAttribute("lang", "de");
});

test.describe("on a phone", () => {
  test.use({
    viewport: PHONE,
    hasTouch: true,
    isMobile: true,
    tenantExtra: `widget = [{ name = "shop", color = "#ffe14d", position = "start" }]`,
  });

  test("the chat fills the screen and keeps the focus", async ({ chat, page, mia }) => {
    expect(await page.getByRole("dialog").boundingBox()).toEqual({ x: 0, y: 0, ...PHONE });
    await chat.openForm();
    await expect(chat.firstMessage, "the keyboard stays closed").not.toBeFocused();
    await chat.startButton.press("Tab");
    await expect(page.locator("#back")).toBeFocused();
    await page.keyboard.press("Shift+Tab");
    await expect(chat.startButton).toBeFocused();
    await chat.start("Are you open today?");
    await mia.send(await mia.accept(), "Until six. See www.hanatea.example");
    await chat.shows("Until six.");
    await checkPage(page, "widget-pale-color");
    await page.getByRole("button", { name: "Close chat" }).tap();
    await expect(chat.launcher).toBeFocused();
  });
});
