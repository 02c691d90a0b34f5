// What a customer does with a message, a rating or a chat after the fact.

import { test as base, expect } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";

const test = base.extend<{ chat: CustomerChat }>({
  chat: async ({ workspace, page, serve }, use) => {
    const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
    await chat.launcher.click();
    await use(chat);
  },
});

test.use({ tenantExtra: `widget = [{ name = "shop", articles = true }]` });

test("a customer edits, quotes and deletes messages, and changes their name and rating", async ({
  chat,
  page,
  mia,
}) => {
  async function choose(row: string, name: string) {
    await chat.transcript.locator(row).getByRole("button", { name: "Message options" }).first().click();
    await page.getByRole("menuitem", { name }).click();
  }
  await chat.start("Order 1024");
  const id = await mia.accept();
  await mia.send(id, "Is it the blue one?");
  await chat.shows(/#\d+ · Open/, "#subtitle");

  await choose(".mine", "Edit message");
  await page.keyboard.press("Escape");
  await chat.input.press("ArrowUp");
  await expect(page.locator("#edit-form textarea")).toHaveValue("Order 1024");
  await page.locator("#edit-form textarea").fill("Order 1042");
  await checkPage(page, "widget-edit");
  await page.locator("#edit-form textarea").press("Enter");
  await chat.shows(/Order 1042\s+.*Edited/, "#entries");

  await choose(".theirs:has-text('blue')", "Quote in reply");
  await expect(chat.input).toBeFocused();
  await page.keyboard.type("Yes\n");
  await expect(chat.transcript.locator(".mine blockquote")).toHaveText("Is it the blue one?");

  await choose(".mine", "Delete message");
  await page.locator("#delete-form .primary").click();
  await chat.shows("Message deleted", "#entries");
  expect(JSON.stringify(await mia.entries(id))).not.toContain("Order 10");

  await chat.menu("Change your name");
  await page.keyboard.type("Ann Lee\n");
  await expect.poll(() => mia.conversation(id)).toMatchObject({ attributes: { name: "Ann Lee" } });

  await chat.end();
  await chat.rate(2);
  await page.getByRole("button", { name: "Change rating" }).click();
  await chat.rate(5);
  await expect.poll(() => mia.conversation(id)).toMatchObject({ rating: 5 });
});

test("a customer views a picture, sees that a second chat continues the first, and is forgotten", async ({
  chat,
  page,
}) => {
  await chat.openForm();
  const buffer = await chat.launcher.screenshot();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), page.getByLabel("Attach files").click()]);
  await chooser.setFiles({ name: "mug.png", mimeType: "image/png", buffer });
  await chat.start("It is chipped.");
  await chat.transcript.getByRole("img", { name: "mug.png" }).click();
  await expect(page.getByRole("dialog", { name: "mug.png" })).toBeVisible();
  const picture = page.locator("#viewer img");
  await expect(picture).not.toHaveJSProperty("naturalWidth", 0);
  const fitted = await picture.evaluate((image) => image.clientWidth);
  await picture.click();
  await expect.poll(() => picture.evaluate((image) => image.clientWidth)).toBeGreaterThan(2 * fitted);
  await page.keyboard.press("Escape");
  await expect(page.locator("#viewer")).toHaveCount(0);

  await page.getByRole("button", { name: "Back" }).click();
  await chat.shows(/#\d+ · Open/, "#history");
  await expect(page.locator("#articles"), "the workspace has no articles").toHaveCount(0);
  await chat.openForm();
  await chat.shows(/will be added to your open chat #\d+/, "#continues");
  await checkPage(page, "widget-continues");
  await page.getByRole("button", { name: "Go to that chat" }).click();

  await chat.menu("Forget me on this device");
  await page.locator("#forget-form .primary").click();
  await chat.launcher.click();
  await expect(chat.newChat).toBeVisible();
  await chat.start("Someone else");
  await chat.shows("Someone else", "#entries");
  await expect(chat.transcript).not.toContainText("chipped");
});

test("the agent sees a customer's reaction until it is taken back", async ({ chat, page, mia, open }) => {
  async function react() {
    await chat.transcript.locator(".theirs:has-text('today')").getByRole("button", { name: "Message options" }).click();
    await page.getByRole("menuitem", { name: "Add reaction" }).click();
    await page.getByRole("menuitemradio", { name: "👍" }).click();
  }
  await chat.start("When does it ship?");
  const id = await mia.accept();
  await mia.send(id, "It ships today.");
  await react();
  await expect(chat.transcript.locator(".reaction:visible")).toHaveText("👍");
  await checkPage(page, "widget-reaction");
  const inbox = await open(mia, `/conversations/${(await mia.conversation(id)).number}`);
  const reaction = inbox.getByRole("img", { name: /reacted with 👍/ });
  await expect(reaction).toBeVisible();
  await react();
  await expect(reaction).toHaveCount(0);
});
