import { checkScreen, DESKTOP, expect, PHONE, type Schemas, test } from "./support";
import { conversationPane } from "./support/conversation";
import { controls, deleteItem, save, saveButton } from "./support/settings";
import { CREDENTIALS, CUSTOMER, conversationPath, WhatsApp } from "./support/whatsapp";
import { SHOP } from "./support/workspace";

// Without the shop's custom channels, one of which is named "whatsapp".
test.use({ tenantFile: SHOP.slice(0, SHOP.indexOf("[[secret]]")) });

const TALL = { sizes: [DESKTOP, PHONE].map(({ width }) => ({ width, height: 1700 })) };
const hoursAgo = (hours: number) => ({ timestamp: String(Math.floor(Date.now() / 1000) - hours * 3600) });
const textValues = (...values: string[]) => [
  { type: "body", parameters: values.map((text) => ({ type: "text", text })) },
];

test("an administrator connects WhatsApp, tests it and manages it", async ({ workspace, ada, open, serve }) => {
  const whatsapp = await WhatsApp.start(serve);
  const page = await open(ada, "/settings/channels", { account: true });
  const { button, link, field } = controls(page);
  const card = (name: string) => page.getByRole("region", { name, exact: true });
  await expect(card("Add channel").getByRole("link")).toHaveCount(18);
  await checkScreen(page, "messaging-gallery");
  await page.getByRole("link", { name: /^WhatsApp/ }).click();

  await field("Phone number ID").fill(CREDENTIALS.phone_number_id);
  await field("Access token").fill("expired");
  await field("App secret").fill(CREDENTIALS.app_secret);
  await page.getByText("Advanced", { exact: true }).click();
  await field("API URL").fill(whatsapp.origin);
  await page.getByText("Advanced", { exact: true }).click();
  await button("Check and save").click();
  await expect(field("Access token")).toBeFocused();
  await expect(field("Access token")).toHaveAttribute("aria-invalid", "true");
  await checkScreen(page, "messaging-credentials");
  await field("Access token").fill(CREDENTIALS.access_token);
  whatsapp.refusesWebhook = true;
  await button("Check and save").click();

  await expect(page.getByText("Connected to Hana Tea Shop")).toBeVisible();
  await expect(page.getByRole("alert")).toContainText("The callback could not be verified");
  const [url, token] = await card("Webhook").locator("code").allInnerTexts();
  const verification = await fetch(`${url}?hub.mode=subscribe&hub.challenge=1&hub.verify_token=${token}`);
  expect(await verification.text()).toBe("1");
  await checkScreen(page, "messaging-webhook");
  whatsapp.refusesWebhook = false;
  await button("Register webhook").click();
  await expect(page.getByText("Registered", { exact: true })).toBeVisible();
  await link("Next").click();

  await expect(page.getByText("Waiting for your message")).toBeVisible();
  await expect(link("Open the chat in WhatsApp")).toHaveAttribute("href", "https://wa.me/12025550142");
  await whatsapp.receive("text", { body: "Testing, testing" });
  await expect(page.getByRole("article")).toContainText("Testing, testing");
  await button("Send reply").click();
  await expect(page.getByText("The channel works in both directions")).toBeVisible();
  expect(whatsapp.sent).toMatchObject([{ to: CUSTOMER, text: { body: "This is a test reply." } }]);
  await checkScreen(page, "messaging-test");
  await link("Done").click();

  await expect(card("Connection")).toContainText("Working");
  await expect(card("Templates").getByRole("row", { name: "spring_sale" })).toContainText("In review");
  for (const template of whatsapp.templates) template.status = "APPROVED";
  await button("Sync templates").click();
  await expect(card("Templates").getByRole("row", { name: "spring_sale" })).toContainText("Approved");
  await whatsapp.notify("account_update", { event: "ACCOUNT_VIOLATION" });
  await expect(page.getByText("ACCOUNT_VIOLATION")).toBeVisible();
  await checkScreen(page, "messaging-account", TALL);
  await page.getByRole("main").getByRole("button", { name: "Dismiss" }).click();
  await expect(page.getByText("ACCOUNT_VIOLATION")).toBeHidden();

  await page.getByLabel("Replies per day").fill("2000");
  await button("Save limits").click();
  await expect
    .poll(() => workspace.admin.get("/resources/channel/whatsapp"))
    .toMatchObject({ resource: { sending_limits: { replies_per_day: 2000 } } });

  const account = () => workspace.admin.get<Schemas["MessagingAccount"]>("/messaging-accounts/whatsapp");
  await button("Edit credentials").click();
  await expect(field("Access token")).toHaveValue("");
  await page.getByText("Advanced", { exact: true }).click();
  await field("List button label").fill("Choose");
  await button("Check and save").click();
  await expect(button("Edit credentials")).toBeVisible();
  expect((await account()).values).toMatchObject({ list_button: "Choose", business_account_id: "300100" });
  await button("More actions").click();
  await page.getByRole("menuitem", { name: "Pause sending" }).click();
  await expect(page.getByText("Sending is paused")).toBeVisible();
  expect((await account()).paused).toBe(true);
  await deleteItem(page);
  await expect(card("Add channel")).toBeVisible();
  await expect(account()).rejects.toMatchObject({ status: 404 });
});

test("every field of every service has a label and a hint", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/settings/channels", { account: true });
  const { services } = await workspace.admin.get<Schemas["MessagingServiceList"]>("/messaging-services");
  expect(services.length).toBeGreaterThan(0);
  for (const { id, title, fields } of services) {
    await page.locator(`a[href$="/connect/${id}"]`).click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(`Connect ${title}`);
    await expect(page.getByRole("region", { name: "Before you start" })).toBeVisible();
    await page.getByText("Advanced", { exact: true }).click();
    const inputs = page.getByRole("region", { name: "Credentials" }).getByRole("textbox");
    // The account's name is one more field.
    await expect(inputs).toHaveCount(fields.filter(({ kind }) => kind !== "generated").length + 1);
    for (const input of await inputs.all()) await expect(input).toHaveAccessibleDescription(/./);
    if (id === "slack") await checkScreen(page, "messaging-slack", { sizes: [DESKTOP] });
    await controls(page).link("Cancel").click();
  }
});

test("the inbox shows structured content and media", async ({ workspace, mia, open, serve }) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  const ad = { source_type: "ad", headline: "Matcha week", body: "20% off", source_url: "https://ads.example/matcha" };
  await whatsapp.receive("request_welcome", {}, { referral: { source_type: "post", headline: "New teapots" } });
  await whatsapp.receive("text", { body: "Is this still on?" }, { referral: ad });
  const { page, log } = conversationPane(await open(mia, await conversationPath(workspace)));
  const item = (name: string) => log.getByRole("figure", { name });
  await expect(item("Came from a post")).toContainText("New teapots");
  await expect(item("Came from an ad")).toContainText("Matcha week20% off");
  await expect(item("Came from an ad").getByRole("link")).toHaveAttribute("href", ad.source_url);

  const place = { latitude: 51.5136, longitude: -0.1365, name: "Soho Studio", address: "12 Lantern Row, London" };
  await whatsapp.receive("location", { ...place, url: "javascript:alert(1)" });
  await whatsapp.receive("contacts", [
    {
      name: { formatted_name: "Omar Haddad" },
      phones: [{ phone: "+44 7700 900456" }],
      emails: [{ email: "omar@example.org" }],
    },
  ]);
  const product = { product_retailer_id: "Iron teapot", quantity: 2, item_price: 19, currency: "EUR" };
  await whatsapp.receive("order", { catalog_id: "7001", text: "Gift wrap, please", product_items: [product] });
  const answers = { name: "delivery", response_json: JSON.stringify({ delivery_day: "Friday", floor: "3" }) };
  await whatsapp.receive("interactive", { type: "nfm_reply", nfm_reply: answers });
  await whatsapp.receive("button", { text: "Track my parcel", payload: "track" });
  await whatsapp.receive("hologram", { depth: "deep-42" });
  await expect(item("Location")).toContainText("Soho Studio12 Lantern Row, London");
  await expect(item("Location").getByRole("link")).toHaveAttribute("href", /mlat=51.5136&mlon=-0.1365/);
  await expect(item("Link")).toContainText("javascript:alert(1)");
  await expect(item("Link").getByRole("link")).toHaveCount(0);
  await expect(item("Contact")).toContainText("Omar HaddadPhone+44 7700 900456Emailomar@example.org");
  await expect(item("Order").getByRole("row")).toHaveText("Iron teapot2 × 19 EUR");
  await expect(item("Form")).toContainText("Delivery dayFriday");
  await expect(log.getByText("deep-42")).toBeHidden();
  await item("Unsupported content").getByText("Technical details").click();
  await expect(log.getByText("deep-42")).toBeVisible();
  for (const text of ["Soho Studio", "Gift wrap, please", "Track my parcel"])
    await expect(log.getByText(text)).toHaveCount(1);

  const photo = await page.screenshot({ clip: { x: 0, y: 0, width: 240, height: 120 } });
  whatsapp.media.set("501", { status: 503 });
  await whatsapp.receive("image", { id: "501", mime_type: "image/png", caption: "The lid is cracked" });
  const message = log.getByRole("article").filter({ hasText: "The lid is cracked" });
  await expect(message).toContainText("Downloading…");
  whatsapp.media.set("501", { body: photo, headers: { "content-type": "image/png" } });
  await expect(message.locator("img")).toHaveJSProperty("naturalWidth", 240);
  whatsapp.media.set("503", { body: "OggS", headers: { "content-type": "audio/ogg" } });
  await whatsapp.receive("audio", { id: "503", mime_type: "audio/ogg" });
  await expect(log.getByRole("button", { name: "Play", exact: true })).toBeVisible();
  await whatsapp.receive("document", { id: "502", filename: "receipt.pdf" });
  await expect(log.getByRole("article").last()).toContainText("receipt.pdfDownload failed");
  await expect(page.getByRole("main")).not.toContainText(/\[(document|location|order)\]/);
  await checkScreen(page, "messaging-items", TALL);
});

test("quotes, reactions, edits and deletions change their messages", async ({ workspace, sue, open, serve }) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  const first = await whatsapp.receive("text", { body: "Deliver on Monday" }, hoursAgo(2));
  const { page, log, send, submit } = conversationPane(await open(sue, await conversationPath(workspace)));
  const message = (hasText: string) => log.getByRole("article").filter({ hasText }).first();
  await expect(message("Monday")).toContainText("Delayed");
  const sentAt = await message("Monday").locator("time").getAttribute("datetime");
  expect(Date.parse(sentAt ?? "")).toBeLessThan(Date.now() - 7_000_000);

  await send("Monday is fine.");
  await expect.poll(() => whatsapp.sent).toHaveLength(1);
  await expect(message("is fine")).toContainText("Sent");
  const reply = whatsapp.sent[0]?.id;
  await whatsapp.receive("reaction", { message_id: reply, emoji: "😮" });
  await whatsapp.receive("reaction", { message_id: reply, emoji: "👍" });
  await expect(message("is fine").getByRole("img", { name: "Noor Haddad reacted" })).toHaveText("👍");

  const edit = { type: "text", text: { body: "Deliver on Tuesday" } };
  await whatsapp.receive("edit", { original_message_id: first, message: edit });
  await expect(message("Tuesday").getByText("Deliver on Monday")).toBeHidden();
  await message("Tuesday").getByText("Edited").click();
  await expect(message("Tuesday").getByText("Deliver on Monday")).toBeVisible();

  await whatsapp.receive("text", { body: "Sorry, I changed this" }, { context: { id: first } });
  const quote = message("I changed this").getByRole("button", { name: "Deliver on Tuesday" });
  await quote.click();
  await expect(message("Edited")).toBeFocused();

  const mistake = await whatsapp.receive("text", { body: "My door code is 8841" }, { context: { forwarded: true } });
  await expect(message("8841")).toContainText("Forwarded");
  await whatsapp.receive("revoke", { original_message_id: mistake });
  await expect(log.getByText("This message was deleted")).toBeVisible();
  await expect(log).not.toContainText("8841");

  await whatsapp.echo("I moved it to Tuesday, ticket 5512.");
  await expect(log.getByRole("article", { name: "Sent from WhatsApp" })).toHaveAttribute("data-kind", "outgoing");
  await whatsapp.notify("user_preferences", {
    user_preferences: [{ wa_id: CUSTOMER, value: "stop", detail: "No more marketing messages" }],
  });
  await expect(log.getByText("Noor Haddad unsubscribed: No more marketing messages")).toBeVisible();
  await send("See you then.");
  await expect.poll(() => whatsapp.sent).toHaveLength(2);
  await whatsapp.status(whatsapp.sent[1]?.id, "failed", { errors: [{ code: 131026, title: "Undeliverable" }] });
  await expect(message("See you then")).toContainText("Not delivered");
  await checkScreen(page, "messaging-events");

  await whatsapp.receive("reaction", { message_id: reply });
  await expect(log.getByRole("img", { name: "reacted" })).toHaveCount(0);

  // A partial redaction leaves the rest of an event on the screen.
  await message("I moved it").getByRole("button", { name: "Message actions" }).click();
  await page.getByRole("menuitem", { name: "Redact" }).click();
  await page.getByLabel("Text to redact").fill("5512");
  await submit("Redact");
  await expect(message("I moved it")).toContainText("ticket [redacted].");
});

test("a group's messages name their members, and a quote reaches far back", async ({ workspace, mia, open, serve }) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  const group = { group_id: "R3JvdXAx" };
  const first = await whatsapp.receive("text", { body: "Who ordered the oolong?" }, group);
  for (let count = 0; count < 62; count++) await whatsapp.receive("text", { body: `Line ${count}` }, group);
  const omar = { ...group, from: "447700900456", context: { id: first } };
  await whatsapp.receive("text", { body: "I did" }, omar, "Omar Haddad");
  const { log } = conversationPane(await open(mia, await conversationPath(workspace)));
  const original = log.getByRole("article", { name: "Noor Haddad" }).filter({ hasText: "oolong" });
  await expect(log.getByRole("article", { name: "Omar Haddad" })).toContainText("I did");
  await expect(original).toHaveCount(0);
  await log.getByRole("button", { name: "Who ordered the oolong?" }).click();
  await expect(original).toBeInViewport();
});

test("an agent sends a template after the reply window, and to a new number", async ({
  workspace,
  mia,
  open,
  serve,
}) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  await whatsapp.receive("text", { body: "Tell me when it is ready" }, hoursAgo(30));
  const ui = conversationPane(await open(mia, await conversationPath(workspace)));
  const { page, dialog } = ui;
  const { button, field } = controls(page);
  await expect(ui.pane.getByText("you can send only a template")).toBeVisible();
  await expect(ui.editor()).toHaveCount(0);
  await checkScreen(page, "template-window");
  await ui.button("Send a template").click();
  await expect(ui.option("spring_sale")).toBeDisabled();
  await checkScreen(page, "template-list", { sizes: [DESKTOP] });
  await dialog.getByRole("button", { name: "Language" }).click();
  await page.getByRole("option", { name: "English (United States)", exact: true }).click();
  await dialog.getByRole("searchbox").fill("order ready");
  await ui.option("order_ready").click();
  await expect(field("Value 1")).toBeFocused();
  await expect(field("Value 1")).toHaveAttribute("placeholder", "Example: Hana");
  await page.keyboard.insertText("Noor");
  await button("Send").click();
  await expect(field("Value 2")).toHaveAccessibleDescription("Enter a value.");
  await checkScreen(page, "template-values", { sizes: [DESKTOP] });
  await field("Value 2").fill("B-77");
  await expect(dialog.getByRole("figure", { name: "Preview" })).toContainText("Hello Noor, order B-77 is waiting");
  await ui.submit("Send");
  await expect(ui.log.getByRole("article").last()).toContainText(/Hello Noor, order B-77.*Template: order_ready/s);
  const template = { name: "order_ready", language: { code: "en_US" }, components: textValues("Noor", "B-77") };
  await expect.poll(() => whatsapp.sent).toMatchObject([{ to: CUSTOMER, template }]);

  await whatsapp.receive("text", { body: "On my way" });
  await expect(ui.editor()).toBeVisible();
  await expect(ui.button("Send a template")).toBeVisible();

  await button("New conversation").click();
  await dialog.getByRole("button", { name: "Channel" }).click();
  await ui.option("WhatsApp").click();
  await dialog.getByRole("textbox", { name: /address|number/i }).fill("+81 90 1234 5678");
  await ui.option("Japanese").click();
  await field("Value 1").fill("佐藤");
  await checkScreen(page, "template-new");
  await ui.submit("Send");
  await expect(ui.log).toContainText("佐藤 様、ご注文の準備ができました。");
  await expect(ui.pane.getByText("only a template is delivered")).toBeVisible();
  await expect.poll(() => whatsapp.sent[1]?.template).toMatchObject({ language: { code: "ja" } });
});

test("a campaign maps its variables to a template", async ({ workspace, ada, open, serve }) => {
  const whatsapp = await WhatsApp.start(serve);
  await whatsapp.connect(workspace);
  const page = await open(ada, "/automation/campaigns/new", { account: true });
  const { button, field, option } = controls(page);
  await field("Name").fill("pickup");
  await button("Send from").click();
  await option("Shop phone").click();
  await button("Replies go to").click();
  await option("Support").click();
  await expect(field("Message")).toHaveCount(0);
  await saveButton(page).click();
  await expect(page.getByText("Choose a template.")).toBeVisible();
  await page.getByRole("option", { name: "order_ready English" }).click();
  await field("Value 1").fill("{{ first_name }}");
  await field("Value 2").fill("{{ order }}");
  await save(page);
  await expect(field("First name")).toBeVisible();
  await checkScreen(page, "template-campaign");
  const { resource } = await workspace.admin.get<{ resource: Schemas["Campaign"] }>("/resources/campaign/pickup");
  const values = { "body.1": "{{ first_name }}", "body.2": "{{ order }}" };
  expect(resource.template).toEqual({ name: "order_ready", language: "en_US", values });
});
