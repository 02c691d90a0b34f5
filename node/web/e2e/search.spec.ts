import { checkScreen, DESKTOP, expect, importHistory, test } from "./support";

test("task 22: find last month's conversation by words, date, agent and tag", async ({ workspace, sue, open }) => {
  const wanted = {
    subject: "Damaged order",
    text: "The teapot has a cracked lid.",
    daysAgo: new Date().getDate() + 10,
    tags: ["refund"],
  };
  const [id = ""] = await importHistory(workspace, [
    { ...wanted, name: "Nora Lind" },
    { ...wanted, name: "Jonas Weber", daysAgo: 100 },
    { ...wanted, name: "Priya Raman", agent: "Ken Sato" },
    { ...wanted, name: "Oliver Grant", tags: [] },
    { ...wanted, name: "Amara Diallo", text: "The lid is fine, but a cup is cracked." },
  ]);
  const page = await open(sue);
  const box = page.getByRole("searchbox", { name: "Search", exact: true });
  const hits = page.getByRole("region", { name: "Conversations" }).getByRole("link");
  await box.fill('"cracked lid"');
  await box.press("Enter");
  await expect(hits).toHaveCount(4);
  await expect(hits.locator("mark").first()).toContainText("cracked");

  await page.getByRole("button", { name: "Date started" }).click();
  await page.getByRole("button", { name: "Last month" }).click();
  await expect(hits).toHaveCount(3);
  await checkScreen(page, "search");
  await page.getByRole("button", { name: "Assignee" }).click();
  await page.getByRole("option", { name: "Mia Berg" }).click();
  await expect(hits).toHaveCount(2);
  await page.getByRole("button", { name: "Tag" }).click();
  await page.getByRole("option", { name: "refund" }).click();
  await expect(page).toHaveURL(/tag=refund/);
  await page.reload();
  await expect(hits).toHaveText([/Nora Lind/]);

  const { number } = await sue.conversation(id);
  const url = new RegExp(`/inbox/resolved/${number}$`);
  await hits.click();
  await expect(page).toHaveURL(url);
  await page.goBack();
  await page.getByRole("searchbox", { name: "Search terms" }).fill("Nora Lind");
  await expect(page.getByRole("region", { name: "Contacts" }).getByRole("link")).toHaveText([/Nora Lind/]);
  await checkScreen(page, "search-contacts", { sizes: [DESKTOP] });
  await box.fill(`#${number}`);
  await box.press("Enter");
  await expect(page).toHaveURL(url);
});

test("B11: Enter in the command menu does not end a chat", async ({ workspace, mia, open }) => {
  // Without dispositions, nothing else stands between the command and the end of the chat.
  for (const name of ["Answered", "Refunded"]) await workspace.admin.delete(`/resources/disposition/${name}`);
  const chat = await workspace.chat("Ann Lee", "When do you close?");
  await mia.accept(chat.id);
  const page = await open(mia, chat.path);
  const menu = page.getByRole("dialog", { name: "Command menu" });
  async function run(text: string) {
    await page.keyboard.press("Control+k");
    await menu.getByRole("combobox").pressSequentially(text);
    await expect(menu.getByRole("menuitem").first()).toHaveAttribute("data-focused", "true");
    await page.keyboard.press("Enter");
    await expect(menu).toBeHidden();
  }
  await page.getByRole("textbox", { name: /^Reply/ }).press("Control+k");
  await expect(menu).toBeVisible();
  await checkScreen(page, "command-menu", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");

  await run("end chat");
  const confirmation = page.getByRole("dialog", { name: "End chat" });
  await expect(confirmation.getByRole("button", { name: "Cancel" })).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(confirmation).toBeHidden();
  await run("close");
  await expect(confirmation.getByRole("button", { name: "Cancel" })).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(confirmation).toBeHidden();
  await run("priority high");
  await expect.poll(async () => (await mia.conversation(chat.id)).priority).toBe(7);
  await run("teapot");
  await expect(page).toHaveURL(/\/search\?text=teapot$/);
  expect((await mia.conversation(chat.id)).status).toBe("open");

  await run("Ann Lee");
  await expect(page.getByRole("textbox", { name: /^Reply/ })).toBeVisible();
  await run("end chat");
  await confirmation.getByRole("button", { name: "End chat" }).click();
  await expect.poll(async () => (await mia.conversation(chat.id)).status).toBe("resolved");
});
