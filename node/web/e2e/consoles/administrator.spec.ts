import { execFileSync, execSync } from "node:child_process";
import { Api, expect, KAIWA, type Schemas, test, waitFor } from "../support";
import { CustomerChat, checkPage } from "../support/chat";
import { ConsolePage } from "../support/console";
import { agentInbox } from "../support/inbox";
import { NOON_ZONE } from "../support/time";

test.use({ timezoneId: NOON_ZONE, nodeEnv: { KAIWA_EGRESS__ALLOW: "127.0.0.1" } });

test("an administrator goes from `kaiwa start` to a configured workspace", async ({
  firstRun,
  page,
  newPage,
  serve,
}) => {
  test.slow();
  const { node, adminKey } = firstRun;
  const startedMs = Date.now();
  const admin = new ConsolePage(page);
  const linkTo = (part: string) =>
    page
      .locator(`main a[href*='${part}']`)
      .first()
      .evaluate((link: HTMLAnchorElement) => link.href);
  expect(
    await (await fetch(`${node.url}/admin`)).text(),
    "the public port does not ask for the operator's key",
  ).not.toContain("<form");

  await test.step("set up an empty cluster", async () => {
    await page.goto(`${node.adminUrl}/admin?page=guide#token=${adminKey}`);
    await admin.shows("company");
    await checkPage(page, "admin-guide");
    await admin.field("company").fill("Mugs");
    await admin.choose("days", "Every day");
    await admin.field("to").fill("10:00");
    await admin.field("agents").fill("mia, ken");
    await admin.press("Set it up");
    await admin.shows("data-widget");
    await admin.shows("You are closed now");
    await admin.press("Open all of today");
    await admin.shows("Nobody has signed in");
  });

  const ann = await test.step("answer the first chat", async () => {
    const mia = agentInbox(await newPage());
    await mia.page.goto(await linkTo("/inbox"));
    await mia.goOnline();
    const chat = await CustomerChat.visit(await newPage(), await linkTo("/try"));
    await chat.launcher.click();
    await chat.start("Do you have blue ones?");
    await mia.accept();
    await expect(mia.log).toContainText("blue ones");
    await mia.send("We have.");
    await chat.shows("We have.");
    await admin.shows("All is set up", "#progress");
    await checkPage(page, "admin-first-chat");
    return chat;
  });

  const operator = new Api(() => `${node.adminUrl}/v1/admin`, adminKey);
  const tenant = (await operator.get<{ tenants: [{ id: string }] }>("/tenants")).tenants[0].id;
  const api = new Api(() => `${node.adminUrl}/v1/admin/tenants/${tenant}`, adminKey);
  const policy = () => api.get<Schemas["PolicyView"]>("/policy");
  const billing = () =>
    waitFor("the billing queue", async () =>
      (await api.get<Schemas["QueueList"]>("/queues")).queues.find(({ settings }) => settings.name === "billing"),
    );

  await test.step("add a skill", async () => {
    await admin.goTo("Skills");
    await admin.field("/-").click();
    await page.keyboard.insertText("refunds");
    await admin.review();
    await admin.confirm();
  });

  await test.step("add a queue, with a warning that it has no agents", async () => {
    await admin.create("Queues");
    await admin.field("/name").fill("billing");
    await admin.field("/sla_threshold_ms").fill("1m30s");
    await admin.review();
    await admin.shows("billing", ".findings");
    await admin.confirm();
    expect((await billing()).settings.sla_threshold_ms).toBe(90_000);
    await checkPage(page, "admin-queue");
  });

  await test.step("add an agent with a skill", async () => {
    await admin.create("Agents");
    await admin.field("/name").fill("noa");
    await admin.field("/skills/-").click();
    await admin.choose("/skills/0/name", "refunds");
    await admin.field("/skills/0/value").fill("4");
    await admin.save();
    const { agents } = await api.get<Schemas["AgentPage"]>("/agents");
    const noa = agents.find(({ settings }) => settings.name === "noa")?.settings;
    expect([noa?.queues, noa?.skills]).toEqual([[(await billing()).id], { refunds: 4 }]);
  });

  await test.step("an invalid rule is reported", async () => {
    await admin.create("Rules");
    await admin.field("/name").fill("broken");
    await admin.field("/when").fill("attributes.topic ==");
    await admin.press("Try it");
    await admin.shows("bad_rule", "#tester");
    await admin.review();
    await admin.shows("broken", ".findings .error");
    await checkPage(page, "admin-review");
    await admin.closeDialog();
    await admin.click("#unsaved button", "Discard");
  });

  await test.step("write a rule, and test it before saving", async () => {
    await admin.create("Rules");
    await admin.field("/name").fill("large carts");
    await admin.field("/when").fill("attributes.cart >= 100");
    await admin.field("/attributes/-").click();
    await page.keyboard.insertText("cart");
    await admin.field("/attributes/0/value").fill("120");
    await admin.press("Try it");
    await admin.shows(/“large carts” matches.\nIt waits in billing.*\nThese could take it: noa\./, "#tester ul");
    expect((await policy()).policy.rules).toEqual([]);
    await checkPage(page, "admin-rule");
    await admin.review();
    await admin.shows("attributes.cart >= 100", "#changes");
    await admin.confirm();
  });

  await test.step("create a signing key, and start a conversation that the rule routes", async () => {
    await admin.goTo("Keys");
    await admin.field("kid").fill("shop");
    await admin.press("Save");
    const env = { SECRET: await page.locator("dialog pre").first().innerText() };
    await admin.closeDialog();
    const args = `token issue --tenant ${tenant} --role customer --sub bob --kid shop --secret-env SECRET`.split(" ");
    const bob = new Api(() => node.url, execFileSync(KAIWA, args, { env, encoding: "utf8" }).trim());
    await bob.post("/v1/conversations", { attributes: { cart: 120 } });
    expect(await api.get("/conversations?customer=bob")).toMatchObject({
      conversations: [{ queue: (await billing()).id }],
    });
  });

  await test.step("set business hours with a holiday", async () => {
    await admin.create("Hours");
    await admin.field("/name").fill("weekdays");
    await admin.press("›");
    await admin.click(".month .open");
    const date = await page.locator(".month .differs:not(.open)").getAttribute("name");
    await admin.review();
    await admin.confirm();
    const calendar = Object.values((await policy()).policy.calendars ?? {}).find(({ name }) => name === "weekdays");
    expect(calendar?.weekly).toHaveLength(5);
    expect(calendar?.exceptions).toMatchObject([{ date }]);
    await admin.press("›");
    await checkPage(page, "admin-hours");
  });

  await test.step("apply the hours to a queue, and roll back", async () => {
    const before = await policy();
    await admin.goTo("Queues");
    await admin.openRow("billing");
    await admin.choose("/calendar", "weekdays");
    await admin.review();
    await expect(page.locator("#changes tbody tr")).toHaveCount(1);
    await admin.confirm();
    expect((await billing()).settings.calendar).toBeTruthy();
    await admin.goTo("Policy");
    await admin.openRow(`Version ${before.version}`);
    await admin.click("dialog button", "Go back");
    await admin.confirm();
    expect((await policy()).policy).toEqual(before.policy);
  });

  await test.step("saving is rejected if the policy changed after the page loaded it", async () => {
    await admin.goTo("Queues");
    await admin.openRow("support");
    await admin.field("/auto_accept").click();
    await api.put("/skills/german", {});
    await admin.review();
    await admin.shows("Somebody has changed the policy", "#unsaved");
    await admin.click("#unsaved button", "Discard");
  });

  await test.step("edit the widget with a live preview", async () => {
    await admin.goTo("Widgets");
    await admin.openRow("site");
    await admin.field("/color").fill("#663399");
    await admin.field("/title/0/value").fill("Ask the potters");
    await expect(page.locator("#preview")).toContainText("Ask the potters");
    await expect(page.locator("#preview > :last-child")).toHaveCSS("background-color", "rgb(102, 51, 153)");
    await admin.save();
    expect(await api.get("/resources/widget/site")).toMatchObject({ resource: { color: "#663399" } });
    await checkPage(page, "admin-widget");
  });

  await test.step("add a webhook with a new secret, and view its deliveries", async () => {
    const events: string[] = [];
    await admin.create("Secrets");
    await admin.field("name").fill("crm");
    await admin.save();
    await admin.create("Webhooks");
    await admin.field("name").fill("crm");
    await admin.field("/url").fill(await serve((_, body) => void events.push(JSON.parse(body).type)));
    await admin.choose("/secrets/0", "crm");
    await admin.save();
    await ann.send("Then I take two.");
    const type = await waitFor("the webhook", () => events.find((event) => event.endsWith("message")));
    const deliveries = expect.arrayContaining([expect.objectContaining({ type, state: "delivered" })]);
    await expect.poll(() => api.get("/webhooks/crm/deliveries")).toMatchObject({ deliveries });
    await admin.press("Refresh");
    await admin.shows(`${type} Delivered`, "#deliveries");
    await checkPage(page, "admin-webhook");
  });

  await test.step("add an NPS survey, and find a response and an order in the report", async () => {
    await admin.create("Surveys");
    await admin.field("name").fill("after");
    await admin.save();
    await ann.page.locator("#end").click();
    await ann.page.locator("#survey [value='10']").click();
    await checkPage(ann.page, "widget-survey");
    await ann.page.locator("#survey button").click();
    await ann.shows("Thank you", "#survey");
    await ann.command("order", { id: "A7", total: 18, currency: "EUR" });
    const report = () => api.get(`/reports/feedback?from_ms=${startedMs}&until_ms=${Date.now()}`);
    await expect.poll(report).toMatchObject({ all: { nps: 100, revenue: { EUR: 18 } } });
  });

  await test.step("promote an agent, create a sign-in link, and disable the agent", async () => {
    await admin.goTo("Agents");
    await admin.openRow("ken");
    await admin.choose("/role", "Supervisor");
    await admin.save();
    await admin.openRow("ken");
    await admin.press("A link to the");
    const [, token = ""] = (await page.locator("dialog pre").innerText()).split("#token=");
    const ken = new Api(() => node.url, token);
    await admin.closeDialog();
    await ken.get("/v1/reports/wallboard");
    await checkPage(page, "admin-agent");
    await admin.press("Lock out");
    await admin.confirm();
    await expect(ken.get("/v1/reports/wallboard")).rejects.toThrow("forbidden");
  });

  await test.step("find the change in the audit log, also with the displayed command", async () => {
    await admin.goTo("Audit log");
    await admin.shows(/admin owner\s+disable_agent.*ken/, "tbody tr");
    await checkPage(page, "admin-audit");
    await admin.click("button", "By command");
    const command = await page.locator("dialog pre", { hasText: "curl" }).first().innerText();
    const env = { ...process.env, KAIWA_ADMIN_KEY: adminKey };
    expect(execSync(command, { env, encoding: "utf8", stdio: "pipe" })).toContain("disable_agent");
  });

  await test.step("every page and form opens in Japanese", async () => {
    const japanese = await newPage({ locale: "ja" });
    await japanese.goto(`${node.adminUrl}/admin#token=${adminKey}`);
    await expect(japanese.locator("main h1")).toContainText("ウォールボード");
    await checkPage(japanese, "admin-japanese");
    expect(await japanese.locator("main").evaluate(openEveryForm)).toEqual([]);
  });
});

/**
 * Opens each page and its form, adds an item to every list in the form, and returns the errors that were displayed.
 * Runs in the page, because hundreds of real clicks would take minutes.
 */
async function openEveryForm(main: HTMLElement) {
  const errors: string[] = [];
  const all = (selector: string) => [...main.querySelectorAll<HTMLButtonElement>(selector)];
  const click = async (element?: HTMLElement | null) => {
    element?.click();
    do await new Promise((done) => setTimeout(done, 5));
    while (main.inert);
    errors.push(...all("p.error:not(:empty)").map((error) => `${location.search}: ${error.textContent}`));
  };
  window.confirm = () => true;
  for (const { search } of document.querySelectorAll<HTMLAnchorElement>("nav a")) {
    await click(document.querySelector<HTMLElement>(`nav a[href="${search}"]`));
    await click(all(".primary").find(({ textContent }) => textContent === "新規"));
    const added = new Set<string>();
    // Some schemas are recursive, so the depth is limited.
    const next = () => all("[name$='/-']").find(({ name }) => !added.has(name) && name.split("/").length < 9);
    for (let button = next(); button; button = next()) {
      added.add(button.name);
      await click(button);
    }
  }
  return errors;
}
