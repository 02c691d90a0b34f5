import { checkScreen, expect, freePort, KAIWA, test } from "../support";
import { CustomerChat, checkPage } from "../support/chat";
import { cobrowsing } from "../support/cobrowse";
import { agentInbox } from "../support/inbox";

test("a chat from the sample shop of `kaiwa demo` reaches the inbox, across a failover", async ({
  page,
  context,
  launch,
}) => {
  test.slow();
  const port = await freePort([1, 2, 3, 101, 102, 103, 201, 202, 203]);
  const demo = launch(KAIWA, ["demo", "--data", "demo", "--port-base", String(port), "--customers-per-minute", "0"]);
  const shopUrl = await demo.printed(/http\S+\/shop/, 300_000);
  await page.goto(new URL(shopUrl).origin);
  const agent = agentInbox(page);
  await agent.goOnline();

  const chat = await CustomerChat.visit(await context.newPage(), shopUrl);
  await checkPage(chat.page, "sample-shop");
  await chat.page.getByRole("button", { name: "64" }).click();
  await chat.page.locator("#invitation .text").click();
  await chat.start("Is the gift paper green?");
  await agent.accept();
  await expect(agent.log).toContainText("Is the gift paper green?");

  const { start, copy, highlight } = cobrowsing(page, chat.page);
  await start();
  await highlight(copy.getByText("€ 18"), chat.page.getByRole("button", { name: "€ 18" }));
  await checkScreen(page, "sample-shop-cobrowse");

  await page.getByRole("button", { name: "Demo" }).click();
  await agent.dialog.getByRole("article").filter({ hasText: "Leader" }).getByRole("button", { name: "Kill" }).click();
  await expect(agent.dialog).toContainText("A new leader took over");
  await checkScreen(page, "demo-cluster");
  await page.keyboard.press("Escape");
  await agent.send("It is, with a red ribbon.");
  await chat.shows("with a red ribbon");
  await chat.send("Thank you!");
  await expect(agent.log).toContainText("Thank you!");
  await chat.page.locator("#cart-link").click();
  await expect(copy.getByText("Cast iron pot: € 64")).toBeVisible();
});

test("the demo's AI agent answers, looks up an order and hands off, each while the leader is killed", async ({
  page,
  context,
  launch,
  request,
}) => {
  test.slow();
  const port = await freePort([1, 2, 3, 101, 102, 103, 201, 202, 203]);
  const demo = launch(KAIWA, ["demo", "--data", "demo", "--port-base", String(port), "--customers-per-minute", "0"]);
  const { origin } = new URL(await demo.printed(/http\S+\/shop/, 300_000));
  await demo.printed(/a script, not an LLM/, 1000);
  await page.goto(origin);
  const agent = agentInbox(page);
  await agent.goOnline();
  const chat = await CustomerChat.visit(await context.newPage(), `${origin}/shop`);
  await chat.page.getByRole("button", { name: "Sign in" }).click();
  await expect(chat.page.getByText("Welcome back, Emma")).toBeVisible();
  await chat.launcher.click();
  await chat.start("Cancel my order.");
  await chat.page.getByRole("button", { name: "Yes", exact: true }).click();
  await chat.shows("Your order is canceled.");

  const cluster = async () => (await (await request.get(`${origin}/demo/state`)).json()).cluster;
  const control = async (node: number, action: string) =>
    expect(await request.post(`${origin}/demo/nodes/${node}/${action}`, { headers: { "x-kaiwa-demo": "1" } })).toBeOK();
  const exchanges = [
    ["How do I care for a cast iron pot?", "Source: Caring for cast iron"],
    ["Where is my order?", "Shipped · Cast iron pot"],
    ["Do you host birthday parties?", "colleague"],
  ] as const;
  for (const [question, reply] of exchanges) {
    let leader = 0;
    await expect(async () => {
      const state = await cluster();
      expect(state.nodes.map(({ answers }: { answers: boolean }) => answers)).toEqual([true, true, true]);
      leader = state.leaders[state.tenant_shard][0];
      expect(leader).toBeGreaterThan(0);
    }).toPass();
    await chat.send(question);
    await control(leader, "kill");
    await expect(chat.transcript).toContainText(reply, { timeout: 60_000 });
    await control(leader, "start");
  }

  await agent.accept();
  await expect(agent.log).toContainText("AI summary: The customer needs help with “Do you host birthday parties?”");
  for (const [, reply] of exchanges) await expect(agent.log.getByText(reply)).toHaveCount(1);
  await checkScreen(page, "sample-shop-ai-handoff");
  await checkPage(chat.page, "sample-shop-ai");
});

test("the demo's routing rules read as conditions, and lead a visitor to its flow bot", async ({
  page,
  context,
  launch,
}) => {
  test.slow();
  const port = await freePort([1, 101, 201]);
  const demo = launch(KAIWA, ["demo", "--data", "demo", "--port-base", String(port), "--nodes", "1"]);
  const { origin } = new URL(await demo.printed(/http\S+\/shop/, 300_000));
  await page.goto(origin);
  await page.goto(`${origin}/automation/routing`);
  await expect(page.getByRole("row", { name: "Billing questions" })).toContainText("Topic is “Billing”");
  await expect(page.getByRole("row", { name: "Tea Club members" })).toContainText(
    "Membership (verified) is “Tea Club”",
  );
  await checkScreen(page, "demo-routing");

  const chat = await CustomerChat.visit(await context.newPage(), `${origin}/shop`);
  await chat.launcher.click();
  await chat.start("Can I track my parcel?");
  await chat.shows("With which email address did you order?");
  await chat.send("ann@example.org");
  await chat.shows("Shipped · Cast iron pot");
});

test("the demo switches between an owner, a supervisor and an agent", async ({ page, launch }) => {
  test.slow();
  const port = await freePort([1, 2, 3, 101, 102, 103, 201, 202, 203]);
  const demo = launch(KAIWA, ["demo", "--data", "demo", "--port-base", String(port), "--customers-per-minute", "0"]);
  const { origin } = new URL(await demo.printed(/http\S+\/shop/, 300_000));
  await page.goto(origin);
  const { dialog } = agentInbox(page);
  const openPanel = () => page.getByRole("button", { name: "Demo" }).click();
  await openPanel();
  for (const [role, name] of [
    ["Supervisor", "Sam Rivera"],
    ["Agent", "Jo Park"],
  ] as const) {
    await dialog.getByRole("button", { name: role }).click();
    await expect(dialog).toHaveCount(0);
    await openPanel();
    await expect(dialog).toContainText(`You are signed in as ${name}.`);
  }
  await checkScreen(page, "demo-roles");
  // Other tabs go there when the user changes.
  await page.goto(origin);
  await openPanel();
  await expect(dialog).toContainText("You are signed in as Jo Park.");
});
