import { checkScreen, DESKTOP, expect, type Page, type Schemas, test } from "./support";
import { fromMenu } from "./support/auth";
import { CustomerChat, shopPage } from "./support/chat";
import { publish } from "./support/policy";
import { controls, save } from "./support/settings";

test.use({
  tenantExtra: `
    skill = [{ name = "language.ja" }, { name = "billing_expert" }]
    sla = [{ name = "first_line", first_response = "1h" }]
    conversation_field = [{ name = "order_number" }]
    customer_field = [{ name = "marketing_consent", type = "bool" }]
    role = [{ name = "quality_lead", permissions = ["conversations:read"] }]
    team = [{ name = "night_shift" }]
    tag = [{ name = "needs_review" }]
    disposition = [{ name = "no_answer" }]
    agent_status = [{ name = "team_meeting" }]
    secret = [{ name = "crm_token", value = "c1f0a7d94be2486f9d3b57e08a6c2d41" }]

    [[automation_rule]]
    name = "late_orders"
    title = "Late orders"
    enabled = false
    trigger = { type = "conversation_created" }
    conditions.all = [{ field = "field.order_number", operator = "is_set" }]
    actions = [{ type = "add_tags", tags = ["needs_review"] }, { type = "assign_team", team = "night_shift" }]`,
});

/** Completes the open Rename dialog. */
async function renameTo(page: Page, name: string) {
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Name" }).fill(name);
  await dialog.getByRole("button", { name: "Rename", exact: true }).click();
  await expect(dialog).toBeHidden();
}

test("a renamed workspace reaches open tabs and its widget, and can get its name back", async ({
  workspace,
  ada,
  mia,
  open,
}) => {
  test.slow();
  await workspace.load(`widget = [{ name = "shop", title = { en = "${workspace.name}" } }]`);
  const inbox = await open(mia, "/inbox");
  const page = await open(ada, "/settings/workspace", { account: true });
  const { button, field } = controls(page);
  await button("Rename").click();
  await renameTo(page, "お茶の青山");
  await expect(field("Workspace name")).toHaveValue("お茶の青山");
  await expect(field("Sign-in name")).toHaveValue(workspace.name);
  await checkScreen(page, "names-workspace");
  await inbox.bringToFront();
  await expect(inbox.getByText("お茶の青山")).toBeVisible();
  const widget = await workspace.admin.get<Schemas["WidgetVersion"]>("/resources/widget/shop");
  expect(widget.resource?.title?.en).toBe("お茶の青山");
  expect(await workspace.cluster.cli("tenant", "export", workspace.name)).toContain('text = "お茶の青山"');

  await page.bringToFront();
  await button("Rename").click();
  await page.getByText("Earlier names").click();
  await checkScreen(page, "names-dialog");
  await button(`Use “${workspace.name}” again`).click();
  await page.getByRole("dialog").getByRole("button", { name: "Rename", exact: true }).click();
  await expect(field("Workspace name")).toHaveValue(workspace.name);
  await page.goto(`/settings/audit`);
  await expect(page.getByText("Renamed the workspace")).toHaveCount(2);
});

test("a customer sees a bot's new name, and the bot keeps answering", async ({
  workspace,
  ada,
  open,
  page: visitor,
  serve,
}) => {
  await workspace.load(`
    bot = [{ name = "greeter", flow = "greeter", queues = ["Support"] }]
    flow = [{ name = "greeter", steps = [{ say = { en = "What is your order number?" }, ask = { save_to = "order" } }] }]`);
  const page = await open(ada, "/automation/bots", { account: true });
  await fromMenu(page, "More actions", "Rename");
  await renameTo(page, "Hana");
  await expect(page.getByRole("row", { name: "Hana" })).toContainText("Live");

  const chat = await CustomerChat.visit(visitor, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("Hello");
  await chat.shows("What is your order number?", "#entries");
  await chat.shows("Hana", "#entries");
  await expect(chat.transcript).not.toContainText("greeter");

  const [conversation] = (await ada.get<Schemas["ConversationPage"]>("/v1/conversations")).conversations;
  await page.goto(`/conversations/${conversation?.number}`);
  await expect(page.getByRole("article", { name: "Hana" })).toBeVisible();
  await expect(page.getByRole("main")).not.toContainText("greeter");
});

test("an agent's open conversation follows renames, and the history reverts one", async ({
  workspace,
  ada,
  mia,
  open,
}) => {
  test.slow();
  const chat = await workspace.chat("Ann Lee", "Where is my order?");
  await mia.accept(chat.id);
  await ada.update(chat.id, { add_tags: ["vip"], team: "night_shift" });
  const inbox = await open(mia, chat.path);
  await expect(inbox.getByRole("main")).toContainText("Order number");

  const page = await open(ada, "/settings/tags", { account: true });
  const { button, link, field } = controls(page);
  for (const [path, from, to] of [
    ["conversation-fields", "Order number", "注文番号"],
    ["teams", "Night shift", "Late crew"],
    ["credentials", "CRM token", "Sales system"],
    ["tags", "vip", "Key account"],
  ] as const) {
    await page.goto(`/settings/${path}`);
    await link(from).click();
    await field("Name").fill(to);
    await save(page);
    await expect(page.getByRole("heading", { name: to })).toBeVisible();
  }
  await checkScreen(page, "names-editor");

  await page.goto(`/settings/slas/0`);
  await button("Rename").click();
  await renameTo(page, "Gold");
  await page.goto(`/settings/queues`);
  await page
    .getByRole("main")
    .getByRole("link", { name: /^Support/ })
    .click();
  await field("Name").fill("Front desk");
  await publish(page);

  await inbox.bringToFront();
  for (const name of ["注文番号", "Late crew", "Key account", "Gold", "Front desk"])
    await expect(inbox.getByRole("main")).toContainText(name);
  await expect(inbox.getByRole("main")).not.toContainText(/vip|night.shift|first.line/i);
  await checkScreen(inbox, "names-inbox", { sizes: [DESKTOP] });
  expect(await ada.conversation(chat.id)).toMatchObject({ tags: ["vip"], sla: { policy: "first_line" } });
  const today = new Date().toISOString().slice(0, 10);
  const report = `/v1/reports/summary?report=overview&by=tag&time_zone=UTC&from=${today}&to=${today}`;
  await expect
    .poll(async () => (await ada.get<Schemas["ReportSummary"]>(report)).rows)
    .toMatchObject([{ key: "vip", label: "Key account" }]);

  await page.bringToFront();
  await page.goto(`/settings/tags`);
  await link("Key account").click();
  await button("History").click();
  await expect(page.getByRole("dialog").locator("ins")).toHaveText("Key account");
  await checkScreen(page, "names-history", { sizes: [DESKTOP] });
  await button("Revert to this version").click();
  await expect(field("Name")).toHaveValue("vip");
});

test("a new item takes any name, also one that an item used to have", async ({ workspace, ada, open }) => {
  const long = "お客様が最後にご注文された商品の配送予定日と時間帯";
  await workspace.load(`display_name = [{ name = "tag/vip", text = "Key account" }]`);
  const page = await open(ada, "/settings/conversation-fields/new", { account: true });
  const { link, field } = controls(page);
  await field("Name").fill(long);
  await save(page);
  await expect(link(long)).toBeVisible();

  for (const name of ["vip", "Tea, loose"]) {
    await page.goto(`/settings/tags/new`);
    await field("Name").fill(name);
    await save(page);
    await expect(link(name)).toBeVisible();
  }
  const { resources } = await workspace.admin.get<Schemas["TagPage"]>("/resources/tag");
  expect(Object.fromEntries(resources.map(({ name, display_name }) => [name, display_name]))).toMatchObject({
    vip: "Key account",
    "vip-2": "vip",
    "tea-loose": "Tea, loose",
  });
});

test("the lists of Settings show no keys", async ({ ada, open }) => {
  test.slow();
  const page = await open(ada, "/settings", { account: true });
  const table = page.getByRole("main").getByRole("table").first();
  for (const [path, name] of [
    ["settings/conversation-fields", "Order number"],
    ["settings/contact-fields", "Marketing consent"],
    ["settings/channels", "WhatsApp"],
    ["settings/roles", "Quality lead"],
    ["settings/teams", "Night shift"],
    ["settings/tags", "Needs review"],
    ["settings/dispositions", "No answer"],
    ["settings/agent-statuses", "Team meeting"],
    ["settings/credentials", "CRM token"],
    ["settings/slas", "First line"],
    ["automation/rules", "Order number is set"],
    ["settings/skills", "Japanese"],
  ] as const) {
    await page.goto(`/${path}`);
    await expect(table).toContainText(name);
    await expect(table).not.toContainText(/[a-z]_[a-z]|language\.ja|whatsapp/);
  }
  await page.getByRole("row", { name: "Japanese" }).getByRole("button", { name: "More actions" }).click();
  await page.getByRole("menuitem", { name: "Rename" }).click();
  await renameTo(page, "日本語対応");
  await expect(table).toContainText("日本語対応");
});

test.describe("in Japanese", () => {
  test.use({ locale: "ja" });

  test("built-in keys are translated", async ({ ada, open }) => {
    const page = await open(ada, "/settings/skills", { account: true });
    await page.getByRole("row", { name: "日本語" }).getByRole("button").last().click();
    await page.getByRole("menuitem", { name: "名前を変更" }).click();
    await expect(page.getByRole("dialog").getByRole("textbox")).toHaveValue("日本語");
    await checkScreen(page, "names-ja");
  });
});
