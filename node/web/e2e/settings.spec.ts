import { checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { conversationPane } from "./support/conversation";
import { controls, deleteItem, openSetting, save, saveBar, saveButton } from "./support/settings";

test("task 33: a team lead adds a canned response and a tag", async ({ workspace, sue, mia, open }) => {
  const chat = await workspace.chat("Ann Lee", "Can I return this?");
  await mia.accept(chat.id);
  const agent = conversationPane(await open(mia, chat.path));
  const page = await open(sue);
  const { button, link, field } = controls(page);
  await link("Settings").click();
  await expect(link("Canned responses")).toBeVisible();
  await expect(link("API keys")).toHaveCount(0);
  await link("Canned responses").click();
  await expect(link("greeting")).toBeVisible();
  await checkScreen(page, "settings-list");
  await link("New canned response").click();
  await field("Name").fill("returns");
  await field("Message").fill("Returns are free, ");
  await button("Customer name").click();
  await expect(page.getByText("Returns are free, Alex")).toBeVisible();
  await checkScreen(page, "settings-editor");
  await save(page);

  await page.getByRole("searchbox", { name: "Search settings" }).fill("label");
  await page.keyboard.press("Enter");
  await link("New tag").click();
  await field("Name").fill("vip");
  await saveButton(page).click();
  await expect(field("Name")).toHaveAccessibleDescription(/already in use/);
  await field("Name").fill("press/media");
  await save(page);
  await link("press/media").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("press/media");

  await agent.editor().pressSequentially("/retu");
  await agent.option("returns").click();
  await expect(agent.editor()).toContainText("Returns are free, Ann");
  await agent.page.getByRole("button", { name: "Add tag" }).click();
  await expect(agent.option("press/media")).toBeVisible();
});

test("edits are validated, guarded and reversible", async ({ workspace, ada, open }) => {
  const path = "/resources/canned_response/greeting";
  const stored = async () => (await workspace.admin.get<{ resource: { text: string } }>(path)).resource.text;
  const original = await stored();
  const page = await open(ada, "/settings/canned-responses/edit?name=greeting");
  const { button, link, field } = controls(page);
  const message = field("Message");

  await test.step("the server's error appears at the field", async () => {
    await message.fill("Hello {{ order }}");
    await saveButton(page).click();
    await expect(message).toHaveAccessibleDescription(/supports only/);
    await expect(message).toBeFocused();
  });

  await test.step("leaving asks first", async () => {
    await link("Tags").click();
    await button("Cancel").click();
    await expect(message).toHaveText("Hello {{ order }}");
  });

  await test.step("someone else's change is overwritten only on request", async () => {
    await message.fill("Mine");
    await workspace.admin.put(path, { text: "Theirs" });
    await message.press("Control+s");
    await expect(saveBar(page)).toContainText("Someone else changed this");
    expect(await stored()).toBe("Theirs");
    await checkScreen(page, "settings-conflict", { sizes: [PHONE] });
    await button("Overwrite").click();
    await expect(saveBar(page)).toHaveCount(0);
    expect(await stored()).toBe("Mine");
  });

  await test.step("the history shows each change and reverts", async () => {
    await button("History").click();
    await expect(page.getByRole("dialog").getByRole("listitem").first()).toContainText(/Ada Novak.*Theirs.*Mine/);
    await checkScreen(page, "settings-history", { sizes: [DESKTOP] });
    await button("Revert to this version").last().click();
    await expect(message).toHaveText(original);
  });

  await test.step("a deleted item can be restored", async () => {
    await deleteItem(page);
    await expect(link("order number")).toBeVisible();
    await expect(link("greeting")).toHaveCount(0);
    await button("Undo").click();
    await link("greeting").click();
    await workspace.admin.delete(path);
    await button("Restore").click();
    await message.fill("Never saved");
    await link("Tags").click();
    await button("Discard changes").click();
    await expect(link("New tag")).toBeVisible();
    expect(await stored()).toBe(original);
  });
});

test("a phone shows the navigation as a page, and a reader gets no write controls", async ({ workspace, open }) => {
  await workspace.load(`
    role = [{ name = "viewer", permissions = ["settings:read"] }]
    agent = [{ name = "Rae Kim", role = "viewer" }]`);
  const page = await open(workspace.staff("Rae Kim"), "/settings", { viewport: PHONE, account: true });
  const { button, link, field } = controls(page);
  await expect(link("Tags")).toBeVisible();
  await checkScreen(page, "settings-navigation", { sizes: [PHONE] });
  await link("Tags").click();
  await expect(link("vip")).toBeVisible();
  await expect(link("New tag")).toHaveCount(0);
  await link("vip").click();
  await expect(field("Description")).not.toBeEditable();
  await expect(button("More actions")).toHaveCount(0);
  await page.goto("/settings/api-keys");
  await expect(page.getByText("You don’t have access to this page")).toBeVisible();
});

test("every page opens with its catalogs", async ({ workspace, ada, open }) => {
  test.slow();
  await workspace.admin.put("/resources/modules/default", { phone: true, outbound: true });
  const page = await open(ada, "/settings", { account: true });
  const main = page.getByRole("main");
  for (const area of ["Settings", "Automation"]) {
    await controls(page).link(area).click();
    const links = main.getByRole("navigation", { name: area }).getByRole("link", { includeHidden: true });
    await expect(links.first()).toHaveAttribute("aria-current", "page");
    await expect(links.filter({ hasText: /^(Phone lines|IVR)$/ })).toHaveCount(1);
    for (const [index, title] of (await links.allTextContents()).entries()) {
      await (area === "Settings" && index > 0 ? openSetting(page, title) : links.nth(index).click());
      await expect(main.getByRole("heading", { level: 1 })).toHaveText(title);
      await expect(main.getByRole("progressbar", { name: "Loading" })).toHaveCount(0);
      // A message whose catalog is not loaded appears as its key. "llama.cpp" is an AI provider.
      expect.soft(await main.innerText(), title).not.toMatch(/^(?!llama\.cpp$)[a-z]+\.[\w.]+$/m);
      if (process.env.KAIWA_SHOTS) await page.screenshot({ path: `${process.env.KAIWA_SHOTS}/page-${title}.png` });
    }
  }
});
