import type { Page } from "@playwright/test";
import { checkScreen, DESKTOP, expect, PHONE, type Schemas, test } from "./support";
import { fromMenu } from "./support/auth";
import { controls, deleteItem, openSetting } from "./support/settings";

const DAY_MS = 86_400_000;

const section = (page: Page, name: string) => page.getByRole("region", { name, exact: true });

/** Checks a section of the side panel, which a phone shows only on request. */
async function checkPanel(page: Page, title: string, name: string) {
  await section(page, title).scrollIntoViewIfNeeded();
  await checkScreen(page, name, { sizes: [DESKTOP] });
  await page.setViewportSize(PHONE);
  await controls(page).button("Show details").click();
  await section(page, title).scrollIntoViewIfNeeded();
  await checkScreen(page, name, { sizes: [PHONE] });
  await page.keyboard.press("Escape");
  await page.setViewportSize(DESKTOP);
}

test("an agent sees, renews and revokes a conversation's grants", async ({ workspace, mia, ken, ada, open }) => {
  const copy = "accounts.payable@marsh-cafes.example";
  const { id, path } = await workspace.email({ subject: "Invoice 2041", text: "Can you resend it?", cc: copy });
  await mia.update(id, { assignee: await mia.id() });
  const grantsPath = `/v1/conversations/${id}/grants`;
  const grants = async () => (await mia.get<Schemas["ConversationGrantList"]>(grantsPath)).grants;
  await mia.note(id, "Can you check the amount?", [ken]);
  await mia.patch(`${grantsPath}/${await ken.id()}`, { expires_at_ms: Date.now() + DAY_MS });
  const page = await open(mia, path);
  const { button } = controls(page);
  const rows = section(page, "Shared with").getByRole("listitem");
  await expect(rows).toHaveText([/Ken SatoMentioned · until/, /accounts\.payable.*Gets copies · until/]);
  await mia.post(`/v1/conversations/${id}/external-participants`, {
    name: "Swift Couriers",
    at: { account: "support", address: "desk@couriers.example" },
  });
  await expect(rows.filter({ hasText: "Swift Couriers" })).toContainText("External participant");
  await checkPanel(page, "Shared with", "grants");

  await button("Renew for 30 days: Ken Sato").click();
  await expect(page.getByText("Shared for 30 days from now")).toBeVisible();
  await expect.poll(async () => (await grants())[0]?.expires_at_ms).toBeGreaterThan(Date.now() + 29 * DAY_MS);
  const recipient = page.getByRole("button", { name: `Remove ${copy}` });
  await expect(recipient).toBeVisible();
  for (const name of ["Swift Couriers", "Ken Sato", copy]) {
    await button(`Stop sharing with ${name}`).click();
    await expect(rows.filter({ hasText: name })).toHaveCount(0);
  }
  // A reply that still had the address would share the conversation again.
  await expect(recipient).toHaveCount(0);
  await expect(section(page, "Shared with")).toHaveCount(0);
  await page.reload();
  await expect(page.getByRole("button", { name: "Remove paula.marsh@example.org" })).toBeVisible();
  await expect(recipient).toHaveCount(0);
  expect(await grants()).toEqual([]);

  const log = await open(ada, "/settings/audit", { account: true });
  for (const holder of ["Ken Sato", "a recipient of copies", "an external participant"])
    await expect(log.getByText(`Stopped sharing a conversation with ${holder}`)).toBeVisible();
  await expect(log.getByText("Changed how long a conversation is shared with Ken Sato")).toHaveCount(2);
  await checkScreen(log, "audit-grants");
});

test("an administrator reviews what a colleague has left behind", async ({ workspace, ada, open, newPage }) => {
  await workspace.load(`
    agent = [{ name = "Noa Levi", role = "administrator" }]
    secret = [{ name = "signing", value = "whsec_b25seSB0aGUgcmV2aWV3IHRlc3Qgc2lnbnMgd2l0aCBpdA==" }]`);
  const noa = workspace.staff("Noa Levi", "supervisor");
  const { request } = await open(noa, "/settings/api-keys", { account: true });
  const { csrf_token } = await (await request.get("/v1/session")).json();
  const asNoa = async (method: string, path: string, data: object) => {
    const options = { method, data, headers: { origin: workspace.url, "x-csrf-token": csrf_token } };
    await expect(await request.fetch(`/v1/admin/tenants/${workspace.id}${path}`, options)).toBeOK();
  };
  await asNoa("PUT", "/resources/webhook/CRM sync", { url: "https://crm.example/events", secrets: ["signing"] });
  await asNoa("PUT", "/resources/report_schedule/Weekly numbers", {
    report: "overview",
    frequency: "weekly",
    time_zone: "UTC",
    mailbox: "support",
    recipients: [`noa.levi@${workspace.domain}`],
  });
  await asNoa("POST", "/api-keys", { name: "Warehouse", scopes: ["reports:read"] });
  await workspace.admin.delete(`/agents/${await noa.id()}/sessions`);

  const page = await open(ada, "/settings/people", { account: true });
  const { link } = controls(page);
  const notice = page.getByRole("status").filter({ hasText: "a review" });
  const row = (name: string) => page.getByRole("row", { name });
  const confirm = (name: string) => page.getByRole("alertdialog").getByRole("button", { name }).click();
  await expect(notice).toContainText("1 setting or API key needs a review");
  await page.getByRole("link", { name: "Noa Levi" }).click();
  await fromMenu(page, "More actions", "Deactivate");
  await confirm("Deactivate");
  await expect(notice).toContainText("3 settings or API keys need a review");
  await checkScreen(page, "access-review-notice");
  await link("Review").click();
  await expect(row("CRM sync")).toContainText("Webhooks · by Noa LeviStill active");
  await expect(row("Weekly numbers")).toContainText("Scheduled reports · by Noa LeviStopped");
  await expect(row("Warehouse")).toContainText("API keys · by Noa LeviRevoked");
  await checkScreen(page, "access-review");

  await test.step("in Japanese on a phone, the buttons are in view", async () => {
    const storageState = await page.context().storageState();
    const phone = await newPage({ locale: "ja-JP", viewport: PHONE, storageState: { ...storageState, origins: [] } });
    await phone.goto(page.url());
    await expect(phone.getByRole("button", { name: "了解" })).toBeInViewport({ ratio: 1 });
    await checkScreen(phone, "access-review-japanese", { sizes: [PHONE] });
  });

  await row("CRM sync").getByRole("button", { name: "Keep" }).click();
  await checkScreen(page, "access-review-keep", { sizes: [DESKTOP] });
  await confirm("Keep");
  await expect(row("CRM sync")).toHaveCount(0);
  await row("Warehouse").getByRole("button", { name: "Dismiss" }).click();
  await expect(row("Warehouse")).toHaveCount(0);
  await row("Weekly numbers").getByRole("link").click();
  await deleteItem(page);
  await expect(page).toHaveURL(/\/reports\/schedules$/);
  await page.goto("/settings/access-review");
  await expect(page.getByText("Nothing needs a review")).toBeVisible();

  await openSetting(page, "Audit log");
  await expect(page.getByText("Took responsibility for “CRM sync” in Webhooks")).toBeVisible();
  await expect(page.getByText("Dismissed the revoked API key “Warehouse”")).toBeVisible();
  await expect(notice).toHaveCount(0);
  await checkScreen(page, "audit-review");
});

test("a field that a rule copied from the customer is unverified until an agent sets it", async ({
  workspace,
  mia,
  open,
}) => {
  await workspace.load(`
    conversation_field = [{ name = "customer_account_number" }, { name = "shop" }]
    [[automation_rule]]
    name = "copy"
    title = "Set the account"
    trigger = { type = "conversation_created" }
    actions = [
      { type = "set_field", field = "customer_account_number", value = "{{ subject }}" },
      { type = "set_field", field = "shop", value = "Kyoto" },
    ]`);
  const chat = await workspace.chat("Ann Lee", "What is my balance?", { attributes: { subject: "A-2041" } });
  await mia.accept(chat.id);
  const page = await open(mia, chat.path);
  const account = controls(page).field("Customer account number");
  const marks = section(page, "Details").getByRole("img", { name: /^Unverified/ });
  await expect(account).toHaveValue("A-2041");
  await expect(marks).toHaveCount(1);
  await checkPanel(page, "Details", "unverified-field");
  await account.fill("A-2014");
  await account.blur();
  await expect(marks).toHaveCount(0);
});
