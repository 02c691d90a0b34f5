import { checkScreen, expect, importHistory, test } from "./support";
import { choose, publish, review } from "./support/policy";
import { reportsPage } from "./support/reports";
import { controls } from "./support/settings";
import { NOON_ZONE } from "./support/time";

test.use({ timezoneId: NOON_ZONE });

/** Returns one conversation for each age in days, with the wordings in turn. */
const asked = (wordings: string[], ages: number[]) =>
  ages.map((daysAgo, index) => ({ name: `Customer ${index}`, text: wordings[index % wordings.length] ?? "", daysAgo }));

test("topics show a surge, and each number opens its conversations", async ({ workspace, sue, open }) => {
  const daily = Array.from({ length: 14 }, (_, day) => day);
  await importHistory(workspace, [
    ...asked(
      ["Why is my promo code rejected?", "The promo code is invalid", "Promo code does not work"],
      [...daily, 0, 1].map((day) => day % 3),
    ),
    ...asked(["How can I track my parcel?", "I cannot track my parcel 4711"], daily),
    ...asked(["How do I reset my password?", "The link to reset my password expired"], daily.slice(2)),
    ...asked(["領収書の発行をお願いします", "領収書の発行はできますか"], [1, 3, 5, 8, 9]),
    ...asked(["Is the wool organic?"], [2]),
  ]);
  const page = await open(sue, "/reports/topics");
  const { sheet } = reportsPage(page);
  await expect(page.getByRole("rowheader")).toHaveText([
    /^Promo codeRising/,
    /^Track my parcel(?!Falling)/,
    /^Reset my password/,
    /^領収書の発行/,
    "Other questions",
  ]);
  await checkScreen(page, "topics");

  await page.getByRole("row", { name: "領収書" }).getByRole("link", { name: "2", exact: true }).click();
  await expect(sheet.getByRole("link")).toHaveCount(2);
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "Promo code" }).click();
  await page.reload();
  await expect(sheet.getByRole("link")).toHaveCount(16);
  await checkScreen(page, "topic");
  await sheet.getByRole("link").first().click();
  await expect(page.getByRole("log")).toContainText(/promo code/i);
});

test("a bot's handoffs lead to a content gap, which an article closes", async ({ workspace, ada, open }) => {
  test.slow();
  await workspace.load(`
    [[article]]
    name = "returns"
    title.en = "How to return a teapot"
    text.en = "You can return a teapot within 30 days."
    [[flow]]
    name = "faq"
    [[flow.steps]]
    name = "search"
    article = {}
    [[flow.steps]]
    say.en = "Did this help?"
    choose.options = [{ value = "Yes", helpful = true, next = "done" }, { value = "No", helpful = false }]
    [[flow.steps]]
    handoff = {}
    [[flow.steps]]
    name = "done"
    end = {}
    [[bot]]
    name = "faq"
    flow = "faq"
    queues = ["Support"]
  `);
  async function talk(name: string, question: string, expected: RegExp, reply?: string) {
    const chat = await workspace.chat(name, question);
    await expect.poll(async () => (await chat.messages()).join()).toMatch(expected);
    if (reply) await chat.send(reply);
  }
  await expect.poll(async () => JSON.stringify(await workspace.admin.get("/agents"))).toContain('"available"');
  await talk("Ann Lee", "How do I return a teapot?", /Did this help/, "Yes");
  await talk("Ben Carter", "Can I return a teapot?", /Did this help/, "No");
  await talk("Nora Weiss", "Do you offer gift wrapping?", /colleague/);
  await talk("Lars Holm", "Is gift wrapping free?", /colleague/);
  await talk("Omar Haddad", "I want to talk to a person", /colleague/);

  const page = await open(ada, "/reports/bots", { account: true });
  const { sheet, tile } = reportsPage(page);
  const { button, link } = controls(page);
  await expect(tile("Bot resolution rate")).toContainText("20%");
  await expect(tile("Handoff rate")).toContainText("80%");
  const reasons = page.getByRole("table", { name: "Handoff reasons" });
  await expect(reasons.getByRole("rowheader")).toHaveText([
    "No answer found",
    "Answer did not help",
    "Asked for a person",
  ]);
  await reasons.scrollIntoViewIfNeeded();
  await checkScreen(page, "bots-report");
  await reasons.getByRole("link", { name: "2" }).click();
  await expect(sheet.getByRole("link")).toHaveText([/Lars Holm/, /Nora Weiss/]);
  await page.keyboard.press("Escape");

  await link("See content gaps").click();
  await expect(page.getByRole("rowheader")).toHaveText([/gift wrapping/, /“How to return a teapot” did not help/]);
  await checkScreen(page, "content-gaps");
  const gaps = page.url();
  for (const [action, text] of [
    ["Write an article", "We offer free gift wrapping."],
    ["Improve the article", "To return a teapot, use the label in the box."],
  ] as const) {
    await link(action).click();
    await page.locator("[contenteditable=true]").fill(text);
    await Promise.all([page.waitForResponse(/publish/), button("Publish").click()]);
    await page.goto(gaps);
  }
  await expect(page.getByText("No content gaps")).toBeVisible();
  await checkScreen(page, "content-gaps-empty");
});

test("churn risk is explained in a list, on the contact and in the inbox, and routes", async ({
  workspace,
  ada,
  open,
}) => {
  test.slow();
  await importHistory(workspace, [
    { name: "Paula Marsh", subject: "Late again", text: "How do I cancel my subscription?", daysAgo: 2 },
    { name: "Paula Marsh", subject: "Missing box", text: "My box never came.", daysAgo: 40, rating: 1 },
    { name: "Nora Lind", text: "The lid is cracked.", rating: 2 },
    { name: "Ann Lee", text: "I don't want to cancel my subscription.", rating: 5 },
  ]);
  const page = await open(ada, "/reports/churn-risk", { account: true });
  const { button, field, link } = controls(page);
  await expect(page.getByRole("rowheader")).toHaveText([/Paula Marsh/, /Nora Lind/]);
  await checkScreen(page, "churn-risk");

  await link("Paula Marsh").click();
  const section = page.getByRole("region", { name: "Churn risk" });
  await expect(section).toContainText(/High · 65.*Mentioned leaving \+50.*Low rating \+15/);
  await checkScreen(page, "churn-risk-contact");
  await page.goBack();

  await link("Routing rules").click();
  await button("New rule").click();
  await field("Name").fill("Retention");
  await button("Add condition").click();
  await page.getByRole("option", { name: "Churn risk" }).click();
  await field("Value").fill("50");
  await choose(page.getByRole("main"), "Queue", "Billing");
  await checkScreen(page, "churn-risk-rule");
  await review(page);
  await publish(page);

  expect((await workspace.chat("Nora Lind", "Hello")).queue).toBe(await workspace.queueId("Support"));
  // On a busy machine, routing goes ahead without the history.
  await expect(async () => {
    const chat = await workspace.chat("Paula Marsh", "Hello");
    expect(chat.queue).toBe(await workspace.queueId("Billing"));
    await page.goto(new URL(chat.path, page.url()).href);
  }).toPass();
  await expect(section).toContainText("High");
  await checkScreen(page, "churn-risk-inbox");
  await section.getByRole("button", { name: "Low rating" }).click();
  await expect(page.getByRole("dialog").getByRole("link")).toHaveText([/Missing box.*1\/5/]);
});
