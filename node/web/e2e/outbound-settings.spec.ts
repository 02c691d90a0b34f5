import { createHmac } from "node:crypto";
import { checkScreen, expect, test } from "./support";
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

test("a campaign sends a message and carries a survey", async ({ workspace, ada, mia, open }) => {
  await mia.goOnline();
  const page = await open(ada, "/automation/campaigns/new", { account: true });
  const { button, field } = controls(page);
  const main = page.getByRole("main");
  await field("Name").fill("Feedback");
  await choose(main, "Send from", "sms");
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

test("an integration is set up and tried on a conversation", async ({ workspace, ada, open, serve }) => {
  const shop = await serve(({ headers }) => ({
    json: { orders: headers.authorization === "Bearer shop-key" ? [{ number: "Order 7", state: "Shipped" }] : [] },
  }));
  const chat = await workspace.chat("Ann Lee", "Where is my order?");
  const page = await open(ada, "/settings/integrations/new", { account: true });
  const { button, field } = controls(page);
  await field("Name").first().fill("Shop");
  await page.locator("main input[type=password]").fill("shop-key");
  await field("Lookup URL").fill(`'${shop}/orders' +`);
  await saveButton(page).click();
  await expect(field("Lookup URL")).toHaveAttribute("aria-invalid", "true");
  await field("Lookup URL").fill(`'${shop}/orders'`);
  await save(page);
  await page.getByLabel("Conversation number").fill(String(chat.number));
  await button("Run test").click();
  await expect(page.getByRole("region", { name: "Test the lookup" })).toContainText("Order 7");
  await checkScreen(page, "integration", { sizes: [DESKTOP] });
});
