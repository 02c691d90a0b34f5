import type { Page } from "@playwright/test";
import { checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { CustomerChat, checkPage, shopPage } from "./support/chat";
import { conversationPane } from "./support/conversation";

/** Opens the picker by keyboard, searches, and takes the first result. */
async function pick(page: Page, query: string, [insert, search] = ["Insert emoji", "Search emoji"]) {
  await page.getByRole("button", { name: insert }).press("Enter");
  await expect(page.getByRole("searchbox", { name: search })).toBeFocused();
  await page.keyboard.insertText(query);
  await page.keyboard.press("Enter");
}

test("a visitor inserts emoji under Trusted Types, and downloads them only on demand", async ({
  workspace,
  mia,
  page,
  serve,
}) => {
  const { headers, body } = shopPage(workspace);
  const policy = `${headers?.["content-security-policy"]}; require-trusted-types-for 'script'; trusted-types 'none'`;
  const downloads: string[] = [];
  page.on("request", (request) => request.url().includes("emoji") && downloads.push(request.url()));
  const chat = await CustomerChat.visit(
    page,
    await serve(() => ({ headers: { "content-security-policy": policy }, body })),
  );
  const picker = page.getByRole("dialog", { name: "Insert emoji" });
  const button = page.getByRole("button", { name: "Insert emoji" });
  await chat.launcher.click();
  await chat.openForm();
  await chat.firstMessage.fill("My  broke");
  await chat.firstMessage.evaluate((input: HTMLTextAreaElement) => input.setSelectionRange(3, 3));
  expect(downloads).toEqual([]);
  await pick(page, "teapot");
  await expect(chat.firstMessage).toHaveValue("My 🫖 broke");
  await expect(chat.firstMessage).toBeFocused();
  await button.click();
  await expect(picker).toBeVisible();
  await checkPage(page, "emoji-form");
  await chat.startButton.click();
  const id = await mia.accept();
  await expect(chat.input).toBeVisible();

  await test.step("arrow keys move through the recent emoji and the group", async () => {
    await button.click();
    await expect(picker.getByRole("searchbox")).toBeFocused();
    await page.keyboard.press("ArrowDown");
    await expect(
      picker.getByRole("group", { name: "Recently used" }).getByRole("button", { name: "teapot" }),
    ).toBeFocused();
    for (const key of ["ArrowDown", "ArrowRight"]) await page.keyboard.press(key);
    await expect(picker.getByRole("button", { name: "grinning face with big eyes" })).toBeFocused();
    await checkPage(page, "emoji-widget");
    await picker.getByRole("radio", { name: "flags" }).check();
    await expect(picker.getByRole("button", { name: "flag: Japan" })).toHaveText("🇯🇵");
    await picker.getByRole("searchbox").fill("no such emoji");
    await expect(picker.getByRole("status")).toHaveText("No emoji found.");
    await picker.getByRole("combobox", { name: "Skin tone" }).selectOption({ index: 3 });
    await page.keyboard.press("Escape");
    await expect(picker).toHaveCount(0);
    await expect(button).toBeFocused();
  });

  await pick(page, "thumbs up");
  await page.keyboard.press("Enter");
  await expect.poll(() => mia.messages(id)).toEqual(["My 🫖 broke", "👍🏽"]);

  await chat.command("language", "ja");
  await pick(page, "ねこ", ["絵文字を挿入", "絵文字を検索"]);
  await expect(chat.input).toHaveValue(/^🐈/);
  await page.getByRole("button", { name: "絵文字を挿入" }).click();
  await expect(page.getByRole("group", { name: "最近使った絵文字" }).getByRole("button")).toHaveCount(3);
  await checkPage(page, "emoji-widget-ja");
  expect(downloads.filter((url) => !url.startsWith(workspace.url))).toEqual([]);
});

async function write(ui: ReturnType<typeof conversationPane>, mode: string, query: string, text: string) {
  await ui.tab(mode);
  await ui.keys.type("Great ");
  await pick(ui.page, query);
  await expect(ui.editor(mode)).toBeFocused();
  await expect(ui.editor(mode)).toContainText(text);
  await ui.keys.press("Control+Enter");
}

test("an agent inserts emoji in a reply and a note", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "My parcel is here.");
  await mia.accept(chat.id);
  const ui = conversationPane(await open(mia, chat.path));
  await write(ui, "Reply", "party popper", "Great 🎉");
  await expect.poll(chat.messages).toContain("Great 🎉");
  await write(ui, "Note", "rocket", "Great 🚀");
  await expect(ui.log).toContainText("Internal noteGreat 🚀");

  await ui.button("Insert emoji").click();
  await expect(ui.dialog.getByRole("group", { name: "Recently used" }).getByRole("button")).toHaveText(["🚀", "🎉"]);
  await checkScreen(ui.page, "emoji-inbox", { sizes: [DESKTOP] });
  await ui.keys.press("Escape");
  await expect(ui.button("Insert emoji")).toBeFocused();
});

test("an agent inserts an emoji in an email", async ({ workspace, mia, open }) => {
  await mia.goOnline();
  const email = await workspace.email({ subject: "Thanks", text: "The teapot is lovely." });
  await expect.poll(() => mia.conversation(email.id)).toMatchObject({ phase: "assigned" });
  const ui = conversationPane(await open(mia, email.path));
  await write(ui, "Reply", "teapot", "Great 🫖");
  await expect(ui.log).toContainText("Great 🫖", { timeout: 30_000 });
});

test.describe("in Japanese, on a phone", () => {
  test.use({ locale: "ja", viewport: PHONE });

  test("an agent finds an emoji by a Japanese keyword", async ({ workspace, mia, open }) => {
    const chat = await workspace.chat("Ann Lee", "届きました。");
    await mia.accept(chat.id);
    const page = await open(mia, chat.path);
    await page.getByRole("button", { name: "絵文字を挿入" }).click();
    await expect(page.getByRole("searchbox", { name: "絵文字を検索" })).toBeFocused();
    await checkScreen(page, "emoji-inbox-ja", { sizes: [PHONE] });
    await page.keyboard.insertText("いいね");
    await page.getByRole("button", { name: "サムズアップ" }).click();
    await expect(page.locator("[contenteditable=true]")).toContainText("👍");
  });
});
