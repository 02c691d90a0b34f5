import { checkScreen, expect, test } from "./support";
import { controls, save } from "./support/settings";

test("an empty list explains itself, and its templates save as they are", async ({ workspace, ada, open }) => {
  test.slow();
  const lists = {
    tag: "/settings/tags",
    canned_response: "/settings/canned-responses",
    disposition: "/settings/dispositions",
    conversation_field: "/settings/conversation-fields",
    customer_field: "/settings/contact-fields",
    redaction_rule: "/settings/redaction",
    segment: "/settings/segments",
    survey: "/settings/surveys",
    macro: "/automation/macros",
    article_category: "/knowledge/categories",
  };
  const page = await open(ada, "/settings/tags", { account: true });
  const templates = page.getByRole("region", { name: "Start from a template" }).getByRole("link");
  // A workspace that has items of its own needs no templates.
  await expect(controls(page).link("vip")).toBeVisible();
  await expect(templates).toHaveCount(0);

  for (const [kind, path] of Object.entries(lists)) {
    await test.step(kind, async () => {
      const stored = async () =>
        (await workspace.admin.get<{ resources: { name: string }[] }>(`/resources/${kind}`)).resources;
      for (const { name } of await stored()) await workspace.admin.delete(`/resources/${kind}/${name}`);
      await page.goto(path);
      await expect(page.getByRole("main")).toContainText(/No.* yet/);
      await expect(templates.first()).toBeVisible();
      if (kind === "macro") await checkScreen(page, "settings-starters");
      const count = await templates.count();
      for (let left = count; left > 0; left--) {
        await expect(templates).toHaveCount(left);
        await templates.first().click();
        await save(page);
      }
      expect(await stored()).toHaveLength(count);
      if (kind !== "conversation_field") return;
      expect((await stored()).map(({ name }) => name).sort()).toEqual(["order_number", "reason"]);
      await expect(page.getByRole("table").getByRole("link")).toHaveText(["Contact reason", "Order number"]);
    });
  }
});

test("the channel gallery shows each service's logo", async ({ ada, open }) => {
  const page = await open(ada, "/settings/channels", { account: true });
  const logo = page.getByRole("region", { name: "Add channel" }).locator("span[data-channel=whatsapp]");
  await expect(logo).toHaveCSS("background-color", "rgb(37, 211, 102)");
  await logo.scrollIntoViewIfNeeded();
  await checkScreen(page, "settings-gallery");
});
