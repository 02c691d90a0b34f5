import type { Locator } from "@playwright/test";
import { expect, test } from "./support";
import { controls } from "./support/settings";

/** Clicks as slowly as a person does, and fails if the button moves in between. */
async function pressSlowly(button: Locator) {
  const page = button.page();
  await button.hover();
  const before = await button.boundingBox();
  await page.mouse.down();
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  expect(await button.boundingBox()).toEqual(before);
  await page.mouse.up();
}

test("an error follows typing, so the next click on Create counts", async ({ ada, open }) => {
  const page = await open(ada, "/automation/bots/new?template=order-status", { account: true });
  const { button, field } = controls(page);
  await button("Create").click();
  await expect(field("Name")).toHaveAccessibleDescription(/required/);
  await field("Name").pressSequentially("O");
  await expect(field("Name")).not.toHaveAttribute("aria-invalid");
  await field("Name").pressSequentially("rders");
  await pressSlowly(button("Create"));
  await expect(page).toHaveURL(/edit\?name=Orders/);
});

test("a new error waits until the press has ended", async ({ ada, open }) => {
  const page = await open(ada, "/automation/bots/new?template=order-status", { account: true });
  const { button, field } = controls(page);
  await field("Name").pressSequentially("Ada Novak");
  await pressSlowly(page.getByRole("dialog").getByRole("heading"));
  await expect(field("Name")).toHaveAccessibleDescription(/already in use/);

  await field("Name").fill("Ada");
  await expect(field("Name")).not.toHaveAttribute("aria-invalid");
  await field("Name").fill("Mia Berg");
  await pressSlowly(button("Cancel"));
  await expect(page.getByRole("dialog")).toHaveCount(0);
});

test("the browser's own errors clear while typing too", async ({ ada, open }) => {
  const page = await open(ada, "/settings/mcp-servers/new", { account: true });
  const { button, field } = controls(page);
  await field("URL").fill("shop");
  await button("Create").click();
  await expect(field("URL")).toHaveAttribute("aria-invalid");
  await field("URL").fill("https://shop.example/mcp");
  await expect(field("URL")).not.toHaveAttribute("aria-invalid");
  await expect(field("Name")).toHaveAttribute("aria-invalid");
});
