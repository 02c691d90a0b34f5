// The widget's notice and size, and what changes while a chat is open.

import { expect, test } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";

const NOTICE = "Deliveries are two days late.";

test.use({ tenantExtra: `widget = [{ name = "shop", notice = { en = "${NOTICE}" } }]` });

test("the notice is on every screen, and the window stays expanded", async ({ workspace, page, serve }) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  const panel = page.locator("#panel");
  await chat.launcher.click();
  await chat.shows(NOTICE, "#notice");
  await page.getByRole("button", { name: "Expand window" }).click();
  await expect(panel).toHaveCSS("width", "720px");
  await checkPage(page, "widget-notice");
  await page.reload();
  await expect(panel).toHaveCSS("width", "720px");
  await chat.start("Where is my order?");
  await chat.shows("Where is my order?", "#entries");
  await chat.shows(NOTICE, "#notice");
  await chat.menu("Shrink window");
  await expect(panel).toHaveCSS("width", "400px");
});

test("an answered chat takes a new address, and shows a new name and a lost network", async ({
  workspace,
  page,
  serve,
  mia,
}) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("Hello");
  const id = await mia.accept();
  await chat.shows("Mia Berg", "#title");
  await mia.patch("/v1/me/profile", { display_name: "Mimi" });
  await mia.send(id, "What is your email address?");

  for (const [item, address] of [
    ["Add email address", "ann@example.com"],
    ["Change email address", "ann@example.org"],
  ] as const) {
    await chat.menu(item);
    await page.locator("#address-form input").fill(address);
    await page.keyboard.press("Enter");
    await chat.shows(address, "#banner");
    await expect(page.locator("#address-form")).toHaveCount(0);
    expect((await mia.conversation(id)).attributes).toMatchObject({ email: address });
    // The menu's label follows the conversation's frame, which precedes this reply.
    await mia.send(id, `Noted: ${address}`);
    await chat.shows(`Noted: ${address}`, "#entries");
  }
  await chat.shows("Mimi", "#title");

  await page.context().setOffline(true);
  await expect(page.locator("#banner")).toContainText("Connection lost", { timeout: 3000 });
  await page.context().setOffline(false);
  await expect(page.locator("#banner")).not.toContainText("Connection lost");
});
