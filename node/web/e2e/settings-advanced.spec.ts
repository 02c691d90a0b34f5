import { checkScreen, DESKTOP, expect, type Page, type Schemas, test } from "./support";
import { fromMenu } from "./support/auth";
import { controls, openSetting, save } from "./support/settings";

const SECRET = "c1f0a7d94be2486f9d3b57e08a6c2d41";

async function unfoldAll(page: Page) {
  const unfold = (all: HTMLDetailsElement[]) =>
    all.filter((details) => details.toggleAttribute("open", true) && !details.lastElementChild?.hasChildNodes()).length;
  await expect.poll(() => page.locator("main details").evaluateAll(unfold), { intervals: [50] }).toBe(0);
}

test("the generated form changes only the edited field of custom channels", async ({ workspace, ada, open }) => {
  test.slow();
  const page = await open(ada, "/settings/channels", { account: true });
  const { link, field } = controls(page);
  const channels = await workspace.admin.get<Schemas["ChannelAccountPage"]>("/resources/channel");
  async function saveAndCompare(path: string, expected: object) {
    await save(page);
    expect((await workspace.admin.get<{ resource: object }>(`/resources/${path}`)).resource).toEqual(expected);
    await link("Back").click();
  }
  for (const { name, resource } of channels.resources) {
    if (!resource?.http) continue;
    await link(name === "sms" ? "SMS" : "WhatsApp").click();
    await page.getByText("Advanced settings").click();
    await expect(field("Body")).toHaveValue(resource.http.send.body);
    await unfoldAll(page);
    await page.getByRole("spinbutton", { name: "Requests per second" }).fill("7");
    if (name === "whatsapp") await checkScreen(page, "settings-generated");
    resource.http.send.per_second_max = 7;
    await saveAndCompare(`channel/${name}`, resource);
  }
});

test("a channel from the gallery stores its credentials as secrets", async ({ workspace, ada, open, serve }) => {
  let secret = "";
  const telegram = await serve(({ url }, body) => {
    if (url?.endsWith("/setWebhook")) secret = JSON.parse(body).secret_token;
    return { json: { ok: true, result: { id: 123, first_name: "Tea bot", username: "tea_bot" } } };
  });
  const page = await open(ada, "/settings/channels", { account: true });
  const { button, link, field } = controls(page);
  await expect(page.getByRole("row", { name: "whatsapp" })).toContainText("Active");
  await checkScreen(page, "settings-channels");
  await page.getByRole("link", { name: "Telegram" }).click();
  await field("Bot token").fill(`123:${SECRET}`);
  await page.getByText("Advanced", { exact: true }).click();
  await field("API URL").fill(telegram);
  await button("Check and save").click();
  await expect(page.getByText("Registered", { exact: true })).toBeVisible();
  const delivered = await fetch(await page.getByText("/v1/channels/").innerText(), {
    method: "POST",
    headers: { "content-type": "application/json", "x-telegram-bot-api-secret-token": secret },
    body: JSON.stringify({
      update_id: 1,
      message: { message_id: 1, date: 1, chat: { id: 7, type: "private" }, text: "Hi" },
    }),
  });
  expect(delivered.status).toBe(200);
  expect(JSON.stringify(await workspace.admin.get("/resources/channel/telegram"))).not.toContain(SECRET);
  await openSetting(page, "Credentials");
  await link("Channel telegram bot token").click();
  await fromMenu(page, "More actions", "Delete");
  await expect(page.getByRole("alertdialog").getByRole("listitem")).toHaveText(["Used by 1 channelTelegram"]);
  await expect(controls(page).button("Delete")).toBeDisabled();
});

test("the other kinds can be created from their defaults", async ({ workspace, ada, open }) => {
  test.slow();
  await workspace.admin.put("/resources/modules/default", { phone: true });
  const page = await open(ada, "/settings/tags", { account: true });
  const { field } = controls(page);
  const kinds = {
    "AI providers": { "Base URL": "http://127.0.0.1:9/v1", Model: "small", "API key": SECRET },
    "AI assistants": {},
    "Phone lines": { "Bridge URL": "http://127.0.0.1:9", "Shared secret": SECRET },
    "Voice and video": {},
    "Event streams": { Servers: "127.0.0.1:9", Topic: "events" },
    Credentials: { Value: SECRET },
    "Conversation fields": {},
    "Contact fields": {},
    Dispositions: {},
    "Agent statuses": {},
  };
  for (const [title, values] of Object.entries(kinds)) {
    await openSetting(page, title);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(title);
    await page.getByRole("link", { name: /^New / }).click();
    if (title === "Phone lines") await page.getByText("Configure the trunk by hand").click();
    for (const [label, value] of Object.entries({ Name: "first", ...values })) await field(label).fill(value);
    if (title === "AI assistants") await checkScreen(page, "settings-assistant", { sizes: [DESKTOP] });
    await save(page);
    await expect(page.getByText("first", { exact: true })).toBeVisible();
  }
});
