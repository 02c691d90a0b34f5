// Reading closely: zooming into an image, quoting a part of a message, and scanning the list.

import type { Locator } from "@playwright/test";
import { CHROMIUM, checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { agentInbox } from "./support/inbox";

test.use({ launchOptions: { executablePath: CHROMIUM } });

/** Selects the first occurrence of `words` in an element, as a drag would. */
const selectWords = (element: Locator, words: string) =>
  element.evaluate((root, wanted) => {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    for (let node = walker.nextNode(); node; node = walker.nextNode()) {
      const start = node.textContent?.indexOf(wanted) ?? -1;
      if (start >= 0) return getSelection()?.setBaseAndExtent(node, start, node, start + wanted.length);
    }
    throw new Error(`"${wanted}" is not shown`);
  }, words);

test("an agent zooms into a screenshot, moves it and saves it", async ({ workspace, mia, open, page }) => {
  const attachments = [{ filename: "serial.png", content: await page.screenshot() }];
  const email = await workspace.email({ subject: "Serial number", text: "See the label.", attachments });
  const ui = agentInbox(await open(mia, email.path, { page }));
  await ui.log.locator("a[data-image]").click();
  const image = ui.dialog.getByRole("img", { name: "serial.png" });
  const width = () => image.evaluate((shown) => shown.clientWidth);
  const scrolled = () => image.evaluate((shown) => shown.parentElement?.scrollLeft ?? 0);
  await expect(image).not.toHaveJSProperty("naturalWidth", 0);
  const fitted = await width();

  await image.click();
  await expect.poll(width).toBeGreaterThan(2 * fitted);
  const before = await scrolled();
  await page.mouse.down();
  await page.mouse.move(500, 400);
  await page.mouse.up();
  await expect.poll(scrolled).toBeGreaterThan(before);
  await ui.keys.press("0");
  await expect.poll(width).toBe(fitted);
  await page.mouse.wheel(0, -200);
  await expect.poll(width).toBeGreaterThan(fitted);
  const wheeled = await width();
  await ui.dialog.getByRole("button", { name: "Zoom in" }).click();
  await expect.poll(width).toBeGreaterThan(wheeled);
  await checkScreen(page, "image-zoom", { sizes: [PHONE, DESKTOP] });

  const download = page.waitForEvent("download");
  await ui.dialog.getByRole("link", { name: "Download" }).click();
  expect((await download).suggestedFilename()).toBe("serial.png");
});

test("a quote takes the selected words, and the row shows the answer", async ({ workspace, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "The lid leaks. How long is shipping?");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  const message = ui.log.getByRole("article").filter({ hasText: "The lid leaks" });
  await selectWords(message, "How long is shipping?");
  await message.getByRole("button", { name: "Message actions" }).click();
  await ui.page.getByRole("menuitem", { name: "Quote in reply" }).click();
  await expect(ui.editor().locator("blockquote")).toHaveText("How long is shipping?");
  await expect(ui.editor()).toBeFocused();
  await ui.keys.type("Three days.\n");
  const row = ui.rows.filter({ hasText: "Three days." });
  await expect(row).toBeVisible();
  await expect(row).not.toContainText("How long");
});

test("a quote takes the selected words of an HTML email", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Lid", html: "<p>It is <b>badly cracked</b>. Please help.</p>" });
  const ui = agentInbox(await open(mia, email.path));
  await selectWords(ui.log.frameLocator("iframe").getByText("Please help"), "badly cracked");
  await ui.button("Message actions").first().click();
  await ui.page.getByRole("menuitem", { name: "Quote in reply" }).click();
  await expect(ui.editor().locator("blockquote")).toHaveText("badly cracked");
});

test("a badge and an assignee do not make a row taller", async ({ workspace, mia, open }) => {
  const email = await workspace.email({ subject: "Lid", text: "The lid of my new teapot arrived cracked." });
  const { page, rows } = agentInbox(await open(mia, email.path));
  await mia.update(email.id, { assignee: await mia.id() });
  await mia.update(email.id, { status: "resolved" });
  await page.goto("/inbox/resolved");
  const row = rows.filter({ hasText: "Resolved" });
  await expect(row.getByRole("img", { name: /^Assigned to/ })).toBeVisible();
  // Three lines and the padding.
  await expect(row).toHaveJSProperty("offsetHeight", 80);
});
