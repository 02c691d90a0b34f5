import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { checkScreen, expect, test } from "./support";
import { fromMenu } from "./support/auth";
import { choose } from "./support/policy";
import { DESKTOP } from "./support/screen";
import { controls, save, saveButton } from "./support/settings";
import { NOON_ZONE } from "./support/time";

test.use({ timezoneId: NOON_ZONE });

test("a webhook gets the selected events, signed, and can resend them", async ({ workspace, ada, open, serve }) => {
  const page = await open(ada, "/settings/webhooks/new", { account: true });
  const { button, field } = controls(page);
  await field("Name").fill("CRM");
  await button("Generate").click();
  const key = Buffer.from((await field("Signing secret").inputValue()).replace("whsec_", ""), "base64");
  const received: { id: unknown; type: string; isSigned: boolean }[] = [];
  const url = await serve(({ headers }, body) => {
    const id = headers["webhook-id"];
    const signature = createHmac("sha256", key)
      .update(`${id}.${headers["webhook-timestamp"]}.${body}`)
      .digest("base64");
    received.push({ id, type: JSON.parse(body).type, isSigned: headers["webhook-signature"] === `v1,${signature}` });
    return { json: {} };
  });
  await field("Endpoint URL").fill(url);
  await page.getByText("Selected events").click();
  await saveButton(page).click();
  await expect(page.getByText("Select at least one event.")).toBeVisible();
  await page.getByText("New message").click();
  await save(page);

  await workspace.chat("Ann Lee", "Hello");
  await expect.poll(() => received).toMatchObject([{ type: "conversation.message", isSigned: true }]);
  await expect
    .poll(() => workspace.admin.get("/webhooks/CRM/deliveries"))
    .toMatchObject({ deliveries: [{ state: "delivered" }] });
  await button("Refresh").click();
  await expect(page.getByRole("row", { name: "conversation.message" })).toContainText("Delivered");
  await checkScreen(page, "webhook");
  await button("Resend from here").click();
  await button("Resend").click();
  await expect.poll(() => received).toEqual([received[0], received[0]]);
});

async function enterOAuthClient(page: Page, tokenUrl: string) {
  await page.getByText("Use OAuth client credentials").click();
  await controls(page).field("Token URL").fill(tokenUrl);
  await controls(page).field("Client ID").fill("kaiwa");
  await controls(page).field("Client secret").fill("client-secret");
}

test("a webhook sends its headers and an OAuth token, and a new host needs the secrets again", async ({
  workspace,
  ada,
  open,
  serve,
}) => {
  const received: object[] = [];
  const url = await serve(({ url, headers }) => {
    if (url !== "/token") received.push(headers);
    return { json: { access_token: "issued", token_type: "Bearer" } };
  });
  const page = await open(ada, "/settings/webhooks/new", { account: true });
  const { button, field } = controls(page);
  await field("Name").fill("CRM");
  await field("Endpoint URL").fill(url);
  await button("Generate").click();
  await button("Add secret header").click();
  await field("Header name").fill("X-Api-Key");
  await field("Secret value").fill("sesame");
  await button("Add plain header").click();
  await field("Header name").last().fill("Host");
  await field("Value").fill("production");
  await enterOAuthClient(page, `${url}/token`);
  await saveButton(page).click();
  await expect(page.getByText("this header name is reserved").first()).toBeVisible();
  await field("Header name").last().fill("X-Environment");
  await save(page);
  await workspace.chat("Ann Lee", "Hello");
  await expect
    .poll(() => received[0])
    .toMatchObject({ "x-api-key": "sesame", "x-environment": "production", authorization: "Bearer issued" });
  await expect(field("Secret value")).toHaveValue("");

  await page.getByText("Pause delivery").click();
  await field("Endpoint URL").fill("https://crm.example/hook");
  await saveButton(page).click();
  await expect(page.getByText("was not saved for this host").first()).toBeVisible();
  await checkScreen(page, "webhook-headers");
  await field("Secret value").fill("sesame");
  await field("Client secret").fill("client-secret");
  await save(page);
});

for (const [path, fields] of [
  ["integrations", {}],
  ["mcp-servers", { URL: "http://localhost:9/mcp" }],
  ["ai-tools", { URL: "https://shop.example/stock?email={{ email }}", Description: "Returns the stock." }],
] as const) {
  test(`${path} can use OAuth instead of a token`, async ({ workspace, ada, open }) => {
    const page = await open(ada, `/settings/${path}/new`, { account: true });
    await enterOAuthClient(page, "http://127.0.0.1:9/token");
    for (const [label, value] of Object.entries({ Name: "shop", ...fields })) {
      await controls(page).field(label).first().fill(value);
    }
    await page.getByText("Token request").click();
    await expect(page.getByText("Additional parameters")).toBeVisible();
    await checkScreen(page, `oauth-${path}`);
    await save(page);
    const hosts = expect.arrayContaining(["127.0.0.1", path === "mcp-servers" ? "localhost" : "shop.example"]);
    expect(await workspace.admin.get("/resources/secret/shop-client-secret")).toMatchObject({ resource: { hosts } });
  });
}

test("an API key's connection details obtain an access token", async ({ workspace, ada, open, request }) => {
  const { secret } = await workspace.admin.post<{ secret: string }>("/api-keys", {
    name: "crm",
    scopes: ["reports:read"],
  });
  const page = await open(ada, "/settings/api-keys", { account: true });
  await fromMenu(page, "Actions for crm", "Connect with OAuth or MCP");
  const value = (label: string) => controls(page).field(label).inputValue();
  const form = { grant_type: "client_credentials", client_id: await value("Client ID"), client_secret: secret };
  const response = await request.post(await value("Token URL"), { form });
  expect(await response.json()).toMatchObject({ scope: "reports:read" });
  await checkScreen(page, "api-key-connect");
});

test("a campaign sends a message and carries a survey", async ({ workspace, ada, mia, open }) => {
  await mia.goOnline();
  const page = await open(ada, "/automation/campaigns/new", { account: true });
  const { button, field } = controls(page);
  const main = page.getByRole("main");
  await field("Name").fill("Feedback");
  await choose(main, "Send from", "SMS");
  await choose(main, "Replies go to", "Support");
  await field("Message").fill("How did we do? {link}");
  await saveButton(page).click();
  await expect(field("Message")).toHaveAttribute("aria-invalid", "true");
  await field("Message").fill("How did we do? {{ link }}");
  await save(page);
  await field("Phone or email").fill("+15555550142");
  await field("Link").fill("https://shop.example");
  await button("Send").click();
  await expect.poll(() => workspace.sentMessages).toMatchObject([{ text: "How did we do? https://shop.example" }]);
  await checkScreen(page, "campaign", { sizes: [DESKTOP] });

  await page.goto(`${workspace.url}/settings/surveys/new`);
  await field("Name").fill("After");
  await field("Question").last().fill("Was it solved?");
  await field("Choices").fill("Yes\nNo");
  await expect(
    page.getByRole("region", { name: "Preview" }).getByRole("group", { name: "Was it solved?" }).getByRole("radio"),
  ).toHaveCount(2);
  await page.getByText("Later, by email or message").click();
  await choose(main, "Campaign", "Feedback");
  await checkScreen(page, "survey-editor");
  await save(page);
  expect(await workspace.admin.get("/resources/survey/After")).toMatchObject({
    resource: {
      delayed: { after_ms: 86_400_000, campaign: "Feedback" },
      questions: [{ type: "nps" }, { label: { en: "Was it solved?" }, choices: ["Yes", "No"] }],
    },
  });
});

test("a campaign goes to a list, with a result for each recipient", async ({ workspace, ada, mia, open }) => {
  await workspace.admin.put("/resources/customer_field/offers", { type: "bool" });
  const optIn = (...addresses: string[]) =>
    workspace.admin.post("/contacts", {
      customers: addresses.map((address) => ({
        customer: address.slice(1),
        update: { fields: { offers: true }, add_addresses: [{ channel: "sms", address }] },
      })),
    });
  await optIn("+15555550101", "+15555550103");
  await workspace.admin.put("/resources/campaign/Sale", {
    account: "sms",
    text: "Hello {{ name }}",
    consent_field: "offers",
    queue: await workspace.queueId("Support"),
    time_zone: NOON_ZONE,
    expected_reply_percent: 1,
  });
  const page = await open(ada, "/automation/campaigns/edit?name=Sale", { account: true });
  const { button, field } = controls(page);
  const dialog = page.getByRole("dialog", { name: "Send to a list" });
  const rows = dialog.locator("tbody tr");
  const texts = () => workspace.sentMessages.map(({ text }) => text);
  await button("Add recipients").click();
  await field("Recipients").fill("+15555550101, Ann, +15555550102, Bo");
  await expect(dialog).toContainText("Line 1 has too many columns");
  await expect(dialog.getByRole("button", { name: "Send", exact: true })).toBeDisabled();
  const csv = "Name,Phone\nAnn,+15555550101\nBo,+15555550102\nAnn,+15555550101\nCy,+15555550103\n";
  await dialog
    .locator("input[type=file]")
    .setInputFiles({ name: "list.csv", mimeType: "text/csv", buffer: Buffer.from(csv) });
  await expect(rows).toHaveText([/To send/, /To send/, /Duplicate/, /To send/]);
  await checkScreen(page, "campaign-list");

  await button("Send 3 messages").click();
  await expect(dialog).toContainText("Paused until an agent is free");
  await button("Stop sending").click();
  await mia.goOnline();
  await button("Send 3 messages").click();
  await expect(rows).toHaveText([/Sent$/, /Not sent.*not opted in/, /Duplicate/, /Sent$/], { timeout: 60_000 });
  await expect.poll(texts).toEqual(["Hello Ann", "Hello Cy"]);
  await checkScreen(page, "campaign-results");

  await optIn("+15555550102");
  await button("Send the remaining 1").click();
  await expect(dialog).toContainText("3 of 3 sent", { timeout: 60_000 });
  await expect.poll(texts).toEqual(["Hello Ann", "Hello Cy", "Hello Bo"]);
  const [file] = await Promise.all([page.waitForEvent("download"), button("Download results").click()]);
  expect(readFileSync(await file.path(), "utf8")).toContain('+15555550102","Bo","","Sent"');
  await dialog.getByRole("button", { name: "Close" }).click();
  await fromMenu(page, "More actions", "Delete");
  await expect(page.getByText("3 conversations came from this campaign")).toBeVisible();
});

test("an integration is set up and tried on a conversation", async ({ workspace, ada, open, serve }) => {
  const shop = await serve(({ headers, url }) => {
    const isAnn = headers.authorization === "Bearer shop-key" && url === "/customers/ann.lee/orders";
    return { json: { data: { orders: isAnn ? [{ number: 70707, state: "Shipped" }] : [] } } };
  });
  const chat = await workspace.chat("Ann Lee", "Where is my order?");
  const page = await open(ada, "/settings/integrations/new", { account: true });
  const { button, field } = controls(page);
  await field("Name").first().fill("Shop");
  await page.locator("main input[type=password]").fill("shop-key");
  await field("Lookup URL").fill(`${shop}/customers/{{ id }}/orders`);
  await field("List of records").fill("data.orders");
  await checkScreen(page, "integration-new");
  await page.getByText("Write CEL expressions").click();
  const expression = await field("Lookup URL").inputValue();
  await field("Lookup URL").fill(`${expression} +`);
  await saveButton(page).click();
  await expect(field("Lookup URL")).toHaveAttribute("aria-invalid", "true");
  await field("Lookup URL").fill(expression);
  await save(page);
  await expect(field("Lookup URL")).toHaveValue(`${shop}/customers/{{ id }}/orders`);
  await page.getByLabel("Conversation number").fill(String(chat.number));
  await button("Run test").click();
  await expect(page.getByRole("region", { name: "Test the lookup" })).toContainText("70707Shipped");
  await checkScreen(page, "integration", { sizes: [DESKTOP] });
});
