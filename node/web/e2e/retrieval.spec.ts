import { checkScreen, expect, type Schemas, test } from "./support";
import { controls, save } from "./support/settings";

test.use({
  tenantExtra: `article = [
    { name = "returns", title = { en = "Returning an item" }, text = { en = "You can return unopened tea within 30 days." } },
    { name = "delivery", title = { en = "Delivery times" }, text = { en = "An item arrives in two to four days." } },
    { name = "limits", internal = true, title = { en = "Return limits" }, text = { en = "Accept a return for 45 days." } },
  ]`,
});

test("an author sees what a bot would answer", async ({ ada, open }) => {
  const page = await open(ada, "/settings/article-search");
  const { field, button, link } = controls(page);
  await expect(page.getByText("Search matches keywords only")).toBeVisible();
  await field("Test a question").fill("How do I return an item?");
  await page.keyboard.press("Enter");
  await expect(page.getByText("A bot answers with “Returning an item”.")).toBeVisible();
  await expect(page.getByText("Return limits")).toHaveCount(0);
  await checkScreen(page, "search-answer");

  await field("Test a question").fill("Do you run tea ceremony classes?");
  await button("Test").click();
  await expect(page.getByText("A bot says that it doesn’t know")).toBeVisible();
  await expect(link("New article")).toHaveAttribute("href", /title=Do.+classes/);
});

test("examples label a conversation's intent without a language model", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/settings/assistants/new", { account: true });
  await page.getByRole("textbox", { name: /^Name/ }).fill("default");
  const card = page.getByRole("region", { name: "Intents" });
  for (const [name, examples] of Object.entries({
    billing: "I was charged twice\nWhere is my invoice?",
    delivery: "My parcel is late\nTrack my parcel",
  })) {
    await card.getByPlaceholder("Name").fill(name);
    await page.keyboard.press("Enter");
    await card.getByRole("textbox", { name }).fill(examples);
  }
  await controls(page).field("Test a message").fill("Why was I charged twice?");
  await page.keyboard.press("Enter");
  await expect(card.getByText(/Labeled “billing”/)).toBeVisible();
  await checkScreen(page, "intents");
  await save(page);

  for (const [intent, text] of Object.entries({ delivery: "Can I track the parcel?", other: "Are you hiring?" })) {
    const chat = await workspace.chat(`Ann ${intent}`, text);
    const { attributes } = await ada.get<Schemas["Conversation"]>(`/v1/conversations/${chat.id}`);
    expect(attributes?.["staff.intent"]).toBe(intent);
  }
});

test.describe("with a model that does not load", () => {
  test.use({ nodeEnv: { KAIWA_EMBEDDINGS__MODEL: "/missing/model" } });

  test("the page says why, and keywords still match", async ({ ada, open }) => {
    const page = await open(ada, "/settings/article-search");
    await expect(page.getByText("cannot load /missing/model")).toBeVisible();
    await controls(page).field("Test a question").fill("Do you run tea ceremony classes?");
    await page.keyboard.press("Enter");
    await expect(controls(page).link("Returning an item")).toBeVisible();
    await checkScreen(page, "search-failed");
  });
});
