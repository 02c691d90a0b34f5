import { execFileSync } from "node:child_process";
import { Api, checkScreen, DESKTOP, expect, KAIWA, type Page, type Schemas, test } from "./support";
import { fromMenu, linkIn, readSecret } from "./support/auth";
import { choose } from "./support/policy";
import { controls, openSetting, save, saveButton } from "./support/settings";

/** Adds an item in a list that allows several. */
async function pick(page: Page, control: string, name: string) {
  await controls(page).button(control).click();
  await page.getByRole("option", { name }).click();
  await expect(page.getByRole("option", { name, selected: true })).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("listbox")).toHaveCount(0);
}

const historyOf = (page: Page) => page.getByRole("dialog", { name: "History" }).getByRole("listitem");

test.use({ tenantExtra: '[[skill]]\nname = "refunds"' });

test("task 37: invite agents, and manage their skills, role, team and access", async ({
  workspace,
  cluster,
  ada,
  sue,
  open,
}) => {
  test.slow();
  const page = await open(ada, "/settings/people", { account: true });
  const { button, link, field } = controls(page);
  const address = `noa.levi@${workspace.domain}`;
  const noa = async () =>
    (await workspace.admin.get<Schemas["AgentPage"]>("/agents")).agents.find(
      ({ settings }) => settings.name === "Noa Levi",
    )?.settings;

  await test.step("invite two people", async () => {
    await link("Invite people").click();
    await field("Email addresses").fill(`${address}, tom`);
    await button("Invite 1 person").click();
    await expect(page.getByText("“tom” is not an email address.")).toBeVisible();
    await field("Email addresses").fill(`${address}, Tom Weber <tom@${workspace.domain}>`);
    await pick(page, "Queues", "Billing");
    await pick(page, "Teams", "Finance");
    await checkScreen(page, "people-invite", { sizes: [DESKTOP] });
    await button("Invite 2 people").click();
    expect(await readSecret(page, address)).toBe(linkIn(await cluster.mailbox.receive(address, "#invitation=")));
    expect(await noa()).toMatchObject({
      queues: [await workspace.queueId("Billing")],
      teams: ["Finance"],
      capacity: { other_channels: true },
    });
    await expect(page.getByRole("row", { name: "Tom Weber" })).toContainText("Invited");
    await checkScreen(page, "people");
  });

  await test.step("create a role and a team", async () => {
    await link("Roles").click();
    await link("New role").click();
    await field("Name").fill("Analyst");
    await page.getByText("View reports").click();
    await checkScreen(page, "role", { sizes: [DESKTOP] });
    await save(page);
    await link("Teams").click();
    await link("New team").click();
    await field("Name").fill("Returns");
    await save(page);
    await pick(page, "Add members", "Noa Levi");
    await checkScreen(page, "team", { sizes: [DESKTOP] });
  });

  await test.step("change a person's settings", async () => {
    await link("People").click();
    await page.getByRole("link", { name: "Noa Levi" }).click();
    await page.getByRole("button", { name: "Agent Role" }).click();
    await page.getByRole("option", { name: /^Supervisor/ }).click();
    await pick(page, "Skills", "refunds");
    await page.getByLabel("Level in refunds").fill("4");
    await page.getByLabel("Live chats at a time").fill("5");
    await save(page);
    expect(await noa()).toMatchObject({
      role: "supervisor",
      teams: ["Finance", "Returns"],
      skills: { refunds: 4 },
      capacity: { total: 5, channels: { web_chat: { concurrent_max: 5 } } },
    });
    await checkScreen(page, "person");
  });

  await test.step("a sign-in link works until the person is deactivated", async () => {
    await fromMenu(page, "Manage account", "Resend invitation");
    expect(await readSecret(page, "Invitation link")).toContain("#invitation=");
    await fromMenu(page, "Manage account", "temporary sign-in link");
    const [, token = ""] = (await readSecret(page, "Sign-in link")).split("#token=");
    const readReport = () => new Api(() => cluster.running.url, token).get("/v1/reports/wallboard");
    await readReport();
    await fromMenu(page, "More actions", "Deactivate");
    await button("Deactivate").click();
    await expect(page.getByText("Deactivated", { exact: true })).toBeVisible();
    await expect(() => expect(readReport()).rejects.toThrow("token_invalid")).toPass();
  });

  await test.step("the audit log describes the changes", async () => {
    await link("Activity").click();
    const rows = page.locator("tbody tr");
    await expect(rows.first()).toContainText(/Deactivated Noa Levi.*Ada Novak/);
    await expect(rows.filter({ hasText: "Tom Weber" })).toHaveCount(0);
    await checkScreen(page, "audit");
    await page.getByLabel("Search events").fill("role");
    await expect(rows).toHaveText([/Agent → Supervisor/]);
    const [download] = await Promise.all([page.waitForEvent("download"), button("Export all").click()]);
    expect(execFileSync(KAIWA, ["audit", "verify", await download.path()], { encoding: "utf8" })).toMatch(
      /records 1 to \d+ are intact/,
    );
  });

  await test.step("a supervisor cannot manage the account", async () => {
    const reader = await open(sue, "/settings/people");
    await reader.getByRole("link", { name: "Noa Levi" }).click();
    await expect(reader.getByRole("textbox", { name: /^Name/ }).first()).not.toBeEditable();
    await expect(reader.getByRole("button", { name: /Manage account|More actions/ })).toHaveCount(0);
  });
});

test("single sign-on keeps its secrets, and a signing key signs tokens", async ({ workspace, cluster, ada, open }) => {
  const page = await open(ada, "/settings/authentication", { account: true });
  const { button, link, field } = controls(page);
  await field("Issuer URL").fill("https://login.example");
  await field("Client ID").fill("kaiwa");
  await field("Client secret").fill("a-client-secret");
  await save(page);
  await checkScreen(page, "sso");
  await link("User provisioning").click();
  const scimUrl = await field("Base URL").inputValue();
  await button("Create token").click();
  const headers = { authorization: `Bearer ${await readSecret(page, "SCIM token")}` };
  await checkScreen(page, "scim", { sizes: [DESKTOP] });

  await link("Sign-in and SSO").click();
  await button("Add group").click();
  await field("Group").fill("support");
  await page.getByText("Require single sign-on").click();
  await saveButton(page).click();
  await button("Confirm").click();
  await expect(saveButton(page)).toBeHidden();
  await expect
    .poll(() => workspace.admin.get("/login"))
    .toMatchObject({ required: true, roles: [{ group: "support", role: "shared_inbox_agent" }] });
  expect(await workspace.admin.get("/login/status")).toMatchObject({ has_client_secret: true });
  expect((await fetch(`${scimUrl}/Users`, { headers })).status).toBe(200);

  await button("History").click();
  await expect(historyOf(page).first()).toContainText(/Ada Novak.*single sign-on with https:\/\/login.example/);
  await button("Close").click();

  await openSetting(page, "API keys");
  await button("New signing key").click();
  await field("Key ID").fill("backend");
  await button("Create").click();
  const env = { SECRET: await readSecret(page, "Signing secret") };
  const args = `token issue --tenant ${workspace.id} --role customer --sub bob --kid backend --secret-env SECRET`;
  const token = execFileSync(KAIWA, args.split(" "), { env, encoding: "utf8" }).trim();
  await new Api(() => cluster.running.url, token).post("/v1/conversations", {});
  await button("History").click();
  await expect(historyOf(page).first()).toContainText(/Ada Novak.*Saved the signing key “backend”/);
  await expect(historyOf(page).filter({ hasText: "single sign-on" })).toHaveCount(0);
});

test("a person's history shows who changed their role, and reverts it", async ({ workspace, ada, ken, open }) => {
  const page = await open(ada, "/settings/people", { account: true });
  const { button, link } = controls(page);
  await link("Ken Sato").click();
  await choose(page.getByRole("main"), "Role", /^Supervisor/);
  await save(page);
  await button("History").click();
  const change = historyOf(page).filter({ hasText: "Agent → Supervisor" });
  await expect(change).toContainText("Ada Novak");
  await expect(historyOf(page).filter({ hasText: "Mia Berg" })).toHaveCount(0);
  await checkScreen(page, "person-history");
  await change.getByRole("button", { name: "Revert this change" }).click();
  await expect(page.getByRole("button", { name: /Role$/ })).toHaveText("Agent");
  expect(await workspace.admin.get(`/agents/${await ken.id()}`)).toMatchObject({
    settings: { role: "shared_inbox_agent", teams: ["Finance"] },
  });

  await link("Back").click();
  await expect(link("Invite people")).toBeVisible();
  await button("History").click();
  await expect(historyOf(page).filter({ hasText: "Supervisor → Agent" })).toContainText("Ken Sato");
});

test("an agent becomes a backup for one queue", async ({ workspace, ada, ken, open }) => {
  const page = await open(ada, "/settings/people", { account: true });
  await page.getByRole("main").getByText("Ken Sato", { exact: true }).click();
  await page.getByText("Advanced settings", { exact: true }).click();
  await page.getByLabel("Tier in Support").fill("1");
  await checkScreen(page, "person-tiers");
  await save(page);
  expect(await workspace.admin.get(`/agents/${await ken.id()}`)).toMatchObject({
    settings: { memberships: { [await workspace.queueId("Support")]: { tier: 1, weight: 1 } } },
  });
});
