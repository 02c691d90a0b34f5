import { checkScreen, DESKTOP, expect, test } from "./support";
import { fromMenu } from "./support/auth";
import { flowBuilder } from "./support/builder";
import { CustomerChat, shopPage } from "./support/chat";
import { agentInbox } from "./support/inbox";
import { deleteItem, save } from "./support/settings";

const BOTS = "/automation/bots";
const ROBO = `${BOTS}/edit?name=Robo`;
const desktop = { sizes: [DESKTOP] };
const greeter = (text: string) => `
  flow = [{ name = "greeter", steps = [{ name = "Greet", say = { en = "${text}" } }] }]
  bot = [{ name = "Robo", flow = "greeter", queues = ["Support"] }]`;

test("task 42: build a bot and go live", async ({ workspace, ada, mia, open, page: visitor, serve }) => {
  test.slow();
  const page = await open(ada, BOTS, { account: true });
  const { step, field, button, link, log, ...builder } = flowBuilder(page);

  await test.step("build", async () => {
    await builder.create(/^Flow/, "Tea bot");
    await builder.add("Buttons", "Message 1");
    await field("Question").fill("What can I help you with?");
    await field("Button 1").fill("My order");
    await field("Button 2").fill("Opening hours");
    await builder.add("Question", "Buttons 3", "My order");
    await field("Question").fill("Which email address did you order with?");
    await builder.choose("Answer type", "Email address");
    await builder.add("End conversation", "Buttons 3", "Opening hours");
    await field("Message").fill("We are open every day from 9 to 6.");
    await step("Hand off 2").click();
    await field("Message").fill("Thanks! A colleague will look up ");
    await fromMenu(page, "Insert variable", "email");
    await step("Buttons 3").click();
    await builder.saved();
    await checkScreen(page, "builder");
  });

  await test.step("test", async () => {
    await builder.say("Hello");
    await expect(step("Buttons 3")).toHaveAttribute("aria-current", "step");
    await button("My order").click();
    await expect(step("Question 4")).toHaveAttribute("aria-current", "step");
    await builder.say("It is ada@example.org");
    await expect(log).toContainText(/look up ada@example.org.*Handed off/s);
    await checkScreen(page, "builder-test");
  });

  await builder.publish();

  await test.step("a customer talks to the bot, and then to an agent", async () => {
    await workspace.load(`widget = [{ name = "shop", origins = ["*"] }]`);
    const chat = await CustomerChat.visit(visitor, await serve(() => shopPage(workspace)));
    await chat.launcher.click();
    await chat.start("Hi");
    await chat.shows("Tea bot");
    await visitor.getByRole("button", { name: "My order" }).click();
    await chat.shows("Which email address");
    await chat.send("ann@example.org");
    await chat.shows("look up ann@example.org");
    const agent = agentInbox(await open(mia));
    await agent.goOnline();
    await agent.accept();
    await expect(agent.panel).toContainText("ann@example.org");
    await chat.end();
  });

  await link("Back").click();
  await expect(async () => {
    await page.reload();
    await expect(page.getByRole("row", { name: "Tea bot" })).toContainText("Live10%100%", { timeout: 5000 });
  }).toPass({ timeout: 40_000 });
  await checkScreen(page, "bots-list");
});

test("steps are added, connected, moved and deleted by keyboard and mouse", async ({ ada, open }) => {
  const page = await open(ada, BOTS, { account: true });
  const { step, output, field, button, menuItem, ...builder } = flowBuilder(page);
  const { keyboard } = page;
  await builder.create(/^Flow/, "Robo");

  await test.step("keyboard", async () => {
    await step("Message 1").press("Tab");
    await keyboard.press("Enter");
    await expect(menuItem("Message")).toBeFocused();
    await checkScreen(page, "builder-menu", desktop);
    await keyboard.press("Enter");
    await expect(field("Message")).toBeFocused();
    await keyboard.insertText("Bye");
    await field("Step name").fill("Farewell");
    await keyboard.press("Enter");
    await keyboard.press("Escape");
    await expect(step("Farewell")).toBeFocused();
    await keyboard.press("Delete");
    await expect(output("Message 1")).toHaveAccessibleName(/Hand off 2/);
    await expect(step("Message 1")).toBeFocused();
    await keyboard.press("Control+z");
    await expect(step("Farewell")).toContainText("Bye");
    await keyboard.press("Control+Shift+z");
    await expect(step("Farewell")).toHaveCount(0);
    await keyboard.press("Control+z");
    await output("Farewell").press("Enter");
    await menuItem("Go to a step").press("ArrowRight");
    await menuItem("Message 1").press("Enter");
    await expect(output("Farewell")).toHaveText("Message 1");
  });

  await test.step("mouse", async () => {
    await button("Show all steps").click();
    await step("Farewell").locator(".source").dragTo(step("Hand off 2"), { steps: 4 });
    await expect(output("Farewell")).toHaveAccessibleName(/Hand off 2/);
    const before = await step("Farewell").evaluate(({ style }) => style.transform);
    await step("Farewell").dragTo(page.getByRole("application"), { targetPosition: { x: 800, y: 400 }, steps: 4 });
    const middle = await page
      .getByTestId("rf__edge-step-1/next")
      .locator("path")
      .first()
      .evaluate((path: SVGPathElement) => {
        const { x, y } = path
          .getPointAtLength(path.getTotalLength() / 2)
          .matrixTransform(path.getScreenCTM() ?? undefined);
        return { x, y };
      });
    await page.mouse.click(middle.x, middle.y);
    await keyboard.press("Delete");
    await expect(output("Message 1")).toHaveText("Not connected");
    await button("Undo").click();
    await builder.saved();
    await page.reload();
    expect(await step("Farewell").getAttribute("style")).not.toContain(before);
    await button("Tidy up").click();
    expect(await step("Farewell").getAttribute("style")).toContain(before);
  });
});

test("errors are shown at their step and field, and prevent publishing", async ({ ada, open }) => {
  const page = await open(ada, BOTS, { account: true });
  const { step, field, button, link, log, ...builder } = flowBuilder(page);
  await builder.create(/^Flow/, "Robo");
  await builder.add("Condition", "Message 1");
  await builder.choose("What to check", "Last message");
  await field("Value").fill("refund");
  await checkScreen(page, "builder-condition", desktop);
  await builder.add("Message", "Condition 3", "Yes");
  await builder.add("Set variables", "Start");
  await field("Name").fill("days");
  await field("Value").fill("five");
  // Leaving at once saves even an invalid draft.
  await link("Back").click();
  await page.getByRole("link", { name: "Robo" }).click();
  await button("Publish").click();
  await expect(field("Message")).toBeFocused();
  await expect(field("Message")).toHaveAccessibleDescription("Enter a message.");
  await field("Message").fill("Refunds take {days} days.");
  await expect(step("Message 4").getByRole("img")).toHaveAccessibleName(/Check the braces/);
  await expect(field("Message")).toHaveAccessibleDescription(/Check the braces/);
  await button("1 error").click();
  await checkScreen(page, "builder-errors", desktop);
  await page.keyboard.press("Escape");
  await field("Message").fill("Refunds take {{ day }} days.");
  await expect(step("Message 4").getByRole("img")).toHaveAccessibleName(/No step saves “day”/);
  await field("Message").fill("Refunds take {{ days }} days.");
  await builder.say("My refund is late");
  await expect(log).toContainText("Refunds take five days.");
  await builder.say("My parcel is late");
  await expect(log).not.toContainText("Refunds");

  await fromMenu(page, "English", "Add a language");
  await builder.menuItem("Japanese").click();
  await builder.edit("Message 1");
  await field("Message").fill("いらっしゃいませ");
  await expect(step("Message 4").getByRole("img")).toHaveAccessibleName("Not translated into Japanese.");
  await builder.say("こんにちは");
  await expect(log).toContainText("いらっしゃいませ");
  await builder.publish();
});

test("the order template calls a shop with a stored credential", async ({ workspace, ada, open, serve }) => {
  const token = "c1f0a7d94be2486f9d3b";
  const requests: unknown[] = [];
  const shop = await serve(({ url, headers }, body) => {
    requests.push([url, headers.authorization, JSON.parse(body)]);
    return { json: { status: "shipped" } };
  });
  const page = await open(ada, BOTS, { account: true });
  const { field, button, group, log, ...builder } = flowBuilder(page);
  await builder.create("Order status", "Orders");
  await button("2 errors").click();
  await page.getByRole("menuitem").first().click();
  await expect(field("URL")).toBeFocused();
  await button("New credential").click();
  await field("Token or API key").fill(token);
  await button("Save").click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  await field("URL").fill(`${shop}/orders/{{order}}`);
  await builder.choose("Method", "POST (JSON)");
  await button("Add field").click();
  await group("Body 1").getByLabel("Name").fill("buyer");
  await field("Value").fill("{{ email }}");
  await page.getByText("Mark as verified").click();
  await builder.saved();
  await checkScreen(page, "builder-request", desktop);
  await builder.say("Where is 48213? I am ann@example.org");
  await expect(log).toContainText("shipped");
  expect(requests).toEqual([["/orders/48213", `Bearer ${token}`, { buyer: "ann@example.org" }]]);
  expect(JSON.stringify(await workspace.admin.get("/bot-drafts"))).not.toContain(token);
  await builder.publish();
  expect(JSON.stringify(await workspace.admin.get("/resources/flow"))).toContain('"vouch":true');
});

test("a template is published in Japanese without an edit", async ({ workspace, ada, open }) => {
  const page = await open(ada, BOTS, { account: true });
  await expect(page.getByRole("link", { name: "Answer questions" })).toBeVisible();
  await checkScreen(page, "bots-gallery", desktop);
  await page.evaluate(() => localStorage.setItem("kaiwa:language", "ja"));
  await page.goto(`${BOTS}/new?template=answers`);
  const { field, button } = flowBuilder(page);
  await field("名前").fill("案内係");
  await checkScreen(page, "bots-new", desktop);
  await button("作成").click();
  await expect(page.getByRole("application")).toContainText("解決しましたか");
  await checkScreen(page, "builder-japanese", desktop);
  await button("公開").click();
  await expect(page.getByText("公開中")).toBeVisible();
  const chat = await workspace.chat("Aiko", "こんにちは");
  await expect.poll(chat.messages).toContainEqual(expect.stringContaining("ご用件"));
});

test("the rating template answers only after a transfer", async ({ workspace, ada, mia, open }) => {
  const page = await open(ada, BOTS, { account: true });
  const builder = flowBuilder(page);
  await builder.create("Ask for a rating", "Survey");
  await builder.choose("Answers in", "Billing");
  await page.keyboard.press("Escape");
  await builder.publish();
  const chat = await workspace.chat("Ann", "Hi");
  await mia.accept(chat.id);
  const { agents } = await mia.get<{ agents: { agent: string; bot: boolean }[] }>("/v1/directory");
  await mia.post(`/v1/conversations/${chat.id}/transfer`, {
    to: { kind: "agent", agent: agents.find(({ bot }) => bot)?.agent },
  });
  await expect.poll(chat.messages).toEqual(["Hi", expect.stringContaining("How satisfied")]);
});

test("a live bot is edited, restored, paused and deleted", async ({ workspace, ada, mia, open }) => {
  await workspace.load(greeter("One"));
  const page = await open(ada, ROBO, { account: true });
  const { field, button, ...builder } = flowBuilder(page);
  async function expectGreeting(customer: string, text: string) {
    await expect.poll((await workspace.chat(customer, "Hi")).messages).toContain(text);
  }
  await builder.edit("Greet");
  await field("Message").fill("Two");
  await builder.saved();
  await expectGreeting("Ann", "One");
  await builder.publish();
  await expectGreeting("Ben", "Two");

  await button("History").click();
  await expect(page.getByRole("dialog").getByRole("definition")).toHaveText(["OneTwo"]);
  await checkScreen(page, "builder-history", desktop);
  await page.getByRole("button", { name: /Revert|Restore/ }).click();
  await expect(field("Message")).toHaveValue("One");
  await fromMenu(page, "More actions", "Discard draft");
  await button("Discard").click();
  await expect(field("Message")).toHaveValue("Two");

  await builder.link("Back").click();
  const row = page.getByRole("row", { name: "Robo" });
  await expect(row.getByRole("cell").nth(1)).toHaveText("Live");
  await fromMenu(page, "More actions", "Pause");
  await expect(row).toContainText("Paused");
  const chat = await workspace.chat("Cy", "Hi");
  await mia.accept(chat.id);
  expect(await chat.messages()).toEqual(["Hi"]);
  await deleteItem(page);
  await expect(page.getByText("Start from a template")).toBeVisible();
});

test("concurrent changes are not overwritten without asking", async ({ workspace, ada, open }) => {
  await workspace.load(greeter("One"));
  const page = await open(ada, ROBO, { account: true });
  const first = flowBuilder(page);
  await first.edit("Greet");
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  const second = flowBuilder(tab);
  await second.edit("Greet");
  await first.field("Message").fill("First");
  await first.saved();
  await second.field("Message").fill("Second");
  await second.button("Keep mine").click();
  await second.saved();
  await first.field("Message").fill("First again");
  await first.button("Load their version").click();
  await expect(first.step("Greet")).toContainText("Second");
  await workspace.load(greeter("From a file"));
  await first.button("Publish").click();
  await page
    .getByRole("alertdialog", { name: "Replace the newer version?" })
    .getByRole("button", { name: "Publish" })
    .click();
  await expect(page.getByText("Robo is live")).toBeVisible();
});

test("a webhook bot answers as soon as it is saved", async ({ workspace, ada, open, serve }) => {
  const page = await open(ada, `${BOTS}/new?type=webhook`, { account: true });
  const { field, button, option } = flowBuilder(page);
  await field("Name").fill("Hook");
  await field("Webhook URL").fill(await serve(() => ({ json: { say: ["Pong"] } })));
  await button("Generate").click();
  await button("Answers in").click();
  await option("Support").click();
  await page.keyboard.press("Escape");
  await checkScreen(page, "bots-webhook", desktop);
  await save(page);
  await expect(page.getByRole("row", { name: "Hook" })).toContainText("Live");
  await expect.poll((await workspace.chat("Ann", "Ping")).messages).toEqual(["Ping", "Pong"]);
});
