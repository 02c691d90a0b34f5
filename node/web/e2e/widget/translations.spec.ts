import { checkScreen, expect, type Page, test } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { publish } from "../support/policy";
import { controls, save, saveButton } from "../support/settings";

test.use({
  tenantExtra: `
    queue = [{ name = "Billing", greeting = "An expert will be with you." }]
    survey = [{ name = "after", questions = [{ name = "solved", label.en = "Is it solved?", choices = ["yes", "no"] }] }]
    [[widget]]
    name = "shop"
    greeting.en = "Ask us anything."
    fields = [{ name = "topic", label = { en = "Topic", de = "Thema" }, choices = ["billing", "other"] }]
    [[automation_rule]]
    name = "thanks"
    title = "Thank the customer"
    trigger = { type = "conversation_created" }
    actions = [{ type = "reply", text = "Your number is {{ number }}." }]`,
});

async function chooseLanguage(page: Page, name: string) {
  await page.locator("#language").click();
  await page.getByRole("menuitemradio", { name }).click();
}

test("an administrator sees which translations are missing, and fills them in", async ({ workspace, ada, open }) => {
  test.slow();
  const page = await open(ada, "/settings/translations", { account: true });
  const { button, field, link, option } = controls(page);
  await expect(page.getByText("No translations yet")).toBeVisible();
  await button("Add language").click();
  await option("German").click();
  await expect(page.getByText("1 of 9 translated")).toBeVisible();
  await expect(field("Topic")).toHaveValue("Thema");
  await field("An expert will be with you.").fill("Gleich ist jemand für Sie da.");
  await field("billing").fill("Rechnung");
  await field("Your number is {{ number }}.").fill("Ihre Nummer ist {{ Nummer }}.");
  await saveButton(page).click();
  await expect(page.getByText("The original has no placeholder “Nummer”.")).toBeVisible();
  await field("Your number is {{ number }}.").fill("Ihre Nummer ist {{ number }}.");
  await save(page);
  await expect(page.getByText("4 of 9 translated")).toBeVisible();
  await expect(page.getByRole("region", { name: "Thank the customer" })).toBeVisible();
  await page.getByText("4 of 9 translated").scrollIntoViewIfNeeded();
  await checkScreen(page, "translations-editor");
  await page.getByText("Show only missing").click();
  await expect(field("billing")).toHaveCount(0);
  await expect(field("other")).toBeVisible();

  await link("Back").click();
  await expect(page.getByRole("row", { name: "German" })).toContainText("5 missing");
  await checkScreen(page, "translations-list");
  const queues = await workspace.admin.get<{ settings: { kind: string; name: string }[] }>("/translatable-texts");
  await page.goto(`${workspace.url}/settings/queues/${queues.settings.find(({ kind }) => kind === "queue")?.name}`);
  await field("Greeting").fill("We will be right with you.");
  await publish(page);
  await page.goto(`${workspace.url}/settings/translations/edit?name=de`);
  await expect(page.getByText("3 of 9 translated")).toBeVisible();
  await expect(page.getByRole("region", { name: "No longer used" })).toContainText("Gleich ist jemand für Sie da.");
  await page.evaluate(() => localStorage.setItem("kaiwa:language", "ja"));
  await page.reload();
  await expect(page.getByText("9件中3件を翻訳済み")).toBeVisible();
  await checkScreen(page, "translations-editor-ja");
});

test("a visitor's language reaches every automatic text, and routing gets the originals", async ({
  workspace,
  sue,
  mia,
  page,
  serve,
}) => {
  test.slow();
  await workspace.load(`[[translation]]
    name = "ja"
    [translation.texts]
    "Ask us anything." = "何でもお聞きください。"
    "Topic" = "ご用件"
    "billing" = "お支払い"
    "An expert will be with you." = "専門の担当者が対応します。"
    "Your number is {{ number }}." = "受付番号は{{ number }}です。"
    "Is it solved?" = "解決しましたか？"
    "yes" = "はい"`);
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.shows("Ask us anything.");
  await page.locator("#language").click();
  await expect(page.getByRole("menuitemradio", { name: "English" })).toBeFocused();
  await checkScreen(page, "widget-language-menu");
  await page.keyboard.press("Escape");
  await expect(page.locator("#language")).toBeFocused();
  await chooseLanguage(page, "日本語");
  await chat.shows("何でもお聞きください。");
  await page.reload();
  await chat.shows("何でもお聞きください。");
  await checkPage(page, "widget-language-home");

  await chat.openForm();
  const topic = page.getByLabel("ご用件", { exact: false }).and(page.locator("select"));
  await expect(topic.locator("option")).toHaveText(["", "お支払い", "other"]);
  await topic.selectOption({ label: "お支払い" });
  await chat.start("Hello");
  await chat.shows("専門の担当者が対応します。", "#entries");
  await chat.shows(/受付番号は\d+です。/, "#entries");
  const { conversations } = await sue.get<{ conversations: { conversation: string }[] }>("/v1/conversations");
  const id = conversations[0]?.conversation ?? "";
  expect((await sue.conversation(id)).attributes).toMatchObject({ topic: "billing", language: "ja" });

  await mia.send(await mia.accept(), "How can I help?");
  await chat.shows("How can I help?", "#entries");
  await chat.end();
  await chat.shows("解決しましたか？", "#survey");
  await expect(page.getByRole("radio", { name: "はい" })).toHaveValue("yes");
});

test("a bot changes its language with the visitor", async ({ workspace, sue, page, serve }) => {
  await workspace.load(`
    widget = [{ name = "shop", languages = ["en", "de", "ar"] }]
    bot = [{ name = "helper", flow = "helper", queues = ["Support"] }]
    translation = [{ name = "de", texts = { "Which tea?" = "Welcher Tee?", green = "Grüner Tee", "Which size?" = "Welche Größe?", small = "Klein" } }]
    [[flow]]
    name = "helper"
    steps = [
      { say.en = "Which tea?", choose = { save_to = "tea", options = [{ value = "green" }, { value = "black" }] } },
      { say.en = "Which size?", choose = { save_to = "size", options = [{ value = "small" }, { value = "large" }] } },
    ]`);
  await expect.poll(async () => JSON.stringify(await workspace.admin.get("/agents"))).toContain('"available"');
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("I would like to order some tea for my office, please.");
  await chat.shows("Which tea?", "#entries");
  const { conversations } = await sue.get<{ conversations: { conversation: string }[] }>("/v1/conversations");
  const attributes = async () => (await sue.conversation(conversations[0]?.conversation ?? "")).attributes;

  await page.locator("#menu").click();
  await page.locator("#language").click();
  await expect(page.getByRole("menuitemradio")).toHaveText(["Deutsch", "English", "العربية"]);
  await page.keyboard.press("ArrowUp");
  await page.keyboard.press("Enter");
  await expect.poll(attributes).toMatchObject({ language: "de", chosen_language: "de" });
  await controls(page).button("green").click();
  await chat.shows("Welche Größe?", "#entries");
  await controls(page).button("Klein").click();
  await expect.poll(attributes).toMatchObject({ tea: "green", size: "small" });
});
