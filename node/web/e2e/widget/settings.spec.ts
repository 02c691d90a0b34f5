import { checkScreen, expect, type Locator, type Page, type Schemas, test, waitFor } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { controls, save, saveButton } from "../support/settings";

const svg = (content: string) => ({
  name: "image.svg",
  mimeType: "image/svg+xml",
  buffer: Buffer.from(
    `<svg xmlns="http://www.w3.org/2000/svg" width="900" height="900" viewBox="0 0 9 9">${content}</svg>`,
  ),
});
const LOGO = svg('<rect width="9" height="9" rx="2" fill="#ffd166"/><path d="M2 7Q2 2 7 2Q7 7 2 7" fill="#1f7a55"/>');
/** Noise does not compress, so this image fits the server's limit only at a reduced size. */
const PHOTO = svg(
  '<filter id="f"><feTurbulence baseFrequency="9"/></filter><rect width="9" height="9" filter="url(#f)"/>',
);

async function upload(page: Page, file: typeof LOGO) {
  const chooser = page.waitForEvent("filechooser");
  await controls(page).button("Upload image").click();
  await (await chooser).setFiles(file);
}

async function choose(page: Page, select: string, option: string) {
  await page.getByRole("button", { name: select }).first().click();
  await controls(page).option(option).click();
}

const expectLoaded = (image: Locator) =>
  expect.poll(() => image.evaluate((element: HTMLImageElement) => element.naturalWidth)).toBeGreaterThan(0);

test("task 36: an administrator brands the widget, and the site matches the preview", async ({
  workspace,
  ada,
  open,
  newPage,
  serve,
}) => {
  test.slow();
  const page = await open(ada, "/settings/widgets/edit?name=shop", { account: true });
  const { button, field, group } = controls(page);
  const preview = page.getByRole("img", { name: "Preview" });
  async function expectBranding(widget: Locator | Page) {
    await expectLoaded(widget.locator("#panel img").first());
    await expect(widget.locator("#bubble")).toHaveCSS("background-color", "rgb(31, 122, 85)");
    await expect(widget.locator("#bubble")).toHaveCSS("left", "32px");
    await expect(widget.locator(".header")).toHaveCSS("background-color", "rgb(20, 33, 61)");
    for (const text of ["Hanas Teeladen", "Chat starten", "E-Mail"])
      await expect(widget.locator("#panel")).toContainText(text);
  }

  await upload(page, { ...LOGO, buffer: Buffer.from("not an image") });
  await expect(page.getByText("This file could not be read.")).toBeVisible();
  await upload(page, LOGO);
  await group("Color").getByRole("button", { name: "Green" }).click();
  await group("Header color").getByLabel("Custom color").fill("#14213d");
  await field("Title").fill("Hana Tea");
  const texts = page.getByRole("region", { name: "Text and languages" });
  await texts.getByRole("button", { name: "Add language" }).first().click();
  await controls(page).option("German").click();
  await field("Title (German)").fill("Hanas Teeladen");
  await field("Away message").fill("Back after tea.");
  await choose(page, "Fallback language", "German");
  await choose(page, "Position", "Bottom left");
  await page.getByLabel("Side spacing").fill("32");
  await page.getByText("Ask for an email address").click();
  await choose(page, "Preview screen", "Away");
  await expect(preview).toContainText("Back after tea.");
  await choose(page, "Preview screen", "Chat");
  await expect(preview).toContainText("Where is my order?");
  await choose(page, "Preview screen", "New chat");
  await choose(page, "Preview language", "German");
  await expectBranding(preview);
  await save(page);
  await button("Replace image").evaluate((element) => element.scrollIntoView({ block: "center" }));
  await checkScreen(page, "widget-branding");

  const site = await serve(() => shopPage(workspace, { lang: "sw" }));
  const chat = await CustomerChat.visit(await newPage(), site);
  await chat.launcher.click();
  await chat.openForm();
  await expectBranding(chat.page);
  await checkPage(chat.page, "widget-branded");
});

test("a proactive message targets a segment, whose definition stays on the server", async ({
  workspace,
  ada,
  mia,
  sue,
  open,
  newPage,
  serve,
}) => {
  test.slow();
  const page = await open(ada, "/settings/segments", { account: true });
  const { button, field, group, link } = controls(page);
  await link("New segment").first().click();
  await field("Name").fill("Neighbors");
  await choose(page, "Add condition", "Location");
  await field("Value").fill("Kyoto");
  await checkScreen(page, "segment-editor");
  await save(page);

  await page.goto(`${workspace.url}/settings/widgets/edit?name=shop`);
  for (const [index, text] of ["Visit our tea room", "We ship worldwide"].entries()) {
    const message = group(`Message ${index + 1}`);
    await button("Add message").click();
    await saveButton(page).click();
    await expect(message).toContainText(/required/i);
    await message.getByRole("textbox", { name: "Text" }).fill(text);
    await message.getByLabel("Seconds on page").fill("0");
    // The page reports its cart after it has identified the customer.
    await message.getByLabel("Minimum cart value").fill("1");
  }
  await group("Message 1").getByRole("button", { name: "Audience" }).click();
  await controls(page).option("Neighbors").click();
  await page.keyboard.press("Escape");
  await save(page);
  await checkScreen(page, "widget-proactive");

  await mia.goOnline();
  await sue.patch("/v1/contacts/ann", { fields: { location: "Kyoto" } });
  const settings = await waitFor("an available agent", async () => {
    const response = await sue.get<Schemas["WidgetResponse"]>(`/v1/widgets/${workspace.id}/shop`);
    return response.availability.staffed ? response : undefined;
  });
  expect(JSON.stringify(settings)).not.toMatch(/neighbors|kyoto|tea room/i);
  const origin = await serve(() => shopPage(workspace));
  for (const [id, text] of Object.entries({ ann: "Visit our tea room", bob: "We ship worldwide" })) {
    const chat = await CustomerChat.visit(await newPage(), origin);
    const response = chat.page.waitForResponse("**/proactive-messages");
    await chat.command("identify", workspace.customer(id, { origin }).token);
    expect(await (await response).text()).not.toMatch(/neighbors|kyoto/i);
    await chat.command("cart", 5);
    await chat.shows(text, "#invitation");
  }
});

test("an agent's photo and display name reach the chat and its emailed transcript", async ({
  workspace,
  mia,
  open,
  newPage,
  serve,
}) => {
  const page = await open(mia, "/account", { account: true });
  await upload(page, PHOTO);
  await expectLoaded(page.getByRole("img", { name: "Photo" }));
  await controls(page).field("Display name").fill("Mia B.");
  await controls(page).field("Display name").blur();
  await expect.poll(async () => mia.get(`/v1/agents/${await mia.id()}/profile`)).toMatchObject({ name: "Mia B." });
  await checkScreen(page, "public-profile");

  const site = await serve(() => shopPage(workspace, { lang: "de" }));
  const chat = await CustomerChat.visit(await newPage({ timezoneId: "Europe/Vienna" }), site);
  await chat.launcher.click();
  await chat.start("Wo ist mein Tee?");
  await chat.menu("Verlauf per E-Mail senden");
  const address = chat.page.locator("#email-form").getByLabel("E-Mail-Adresse");
  await address.fill("jonas@example.org");
  await address.press("Enter");
  await chat.shows("noch nicht per E-Mail senden");

  await mia.send(await mia.accept(), "Er kommt morgen.");
  await expectLoaded(chat.transcript.locator(".avatar img").last());
  await chat.shows("Mia B. ist beigetreten");
  await address.press("Enter");
  const email = await workspace.mailbox.receive("jonas@example.org");
  expect(email.subject).toBe("Ihre Unterhaltung mit Hana Tea");
  expect(email.text).toMatch(
    /Sie \d\d:\d\d\s+Wo ist mein Tee\?.*Mia B\. \d\d:\d\d\s+Er kommt morgen\..*Europe\/Vienna/s,
  );
  await chat.shows("Er kommt morgen.");
});

test("B15: the server refuses callbacks without a phone line, and the settings say so", async ({
  workspace,
  ada,
  open,
}) => {
  const { id, person } = await workspace.chat("Ann Lee", "Please call me.");
  const request = (contact: string) => person.post(`/v1/conversations/${id}/callback`, { contact });
  const page = await open(ada, "/settings/widgets/edit?name=shop", { account: true });
  await expect(page.getByText("Callbacks are not offered")).toBeVisible();
  await expect(request("+81 90 1234 5678")).rejects.toThrow("callback_unavailable");

  await workspace.load(`[[voice_line]]
    name = "main"
    secret = "provider"
    country = "JP"
    bridge_url = "http://127.0.0.1:9"
    allowed_destinations = ["+8190"]`);
  await page.reload();
  await expect(page.getByText("Waiting customers can request a callback.")).toBeVisible();
  for (const text of ["asdf", "+81 90 1234"]) await expect(request(text)).rejects.toThrow("invalid_phone_number");
  await expect(request("+44 20 7946 0000")).rejects.toThrow("phone_number_not_allowed");
  await request("090-1234-5678");
});

test("a new widget shows the team only if another does, so its defaults save during an upgrade", async ({
  workspace,
  ada,
  open,
}) => {
  const page = await open(ada, "/settings/widgets/new", { account: true });
  const showTeam = page.getByRole("checkbox", { name: "Show the team" });
  await expect(showTeam).not.toBeChecked();
  await page.getByRole("textbox", { name: /^Name/ }).first().fill("outlet");
  const request = page.waitForRequest((it) => it.method() === "POST" && it.url().endsWith("/resources"));
  await saveButton(page).click();
  // Log version 1 accepts all of these.
  const [{ resource }] = (await request).postDataJSON().changes;
  expect(Object.keys(resource).sort()).toEqual(["articles", "origins"]);
  await expect(controls(page).button("More actions")).toBeVisible();

  await page.getByText("Show the team").click();
  await save(page);
  await page.goto(`${workspace.url}/settings/widgets/new`);
  await expect(showTeam).toBeChecked();
});
