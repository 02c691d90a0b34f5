import { checkScreen, expect, type Schemas, test } from "./support";
import { agentControls } from "./support/agent";
import { agentInbox } from "./support/inbox";
import { dashboard } from "./support/live";
import { controls } from "./support/settings";

const MATCHA = { subject: "Matcha whisk", text: "Which whisk suits matcha?" };

test("an agent finds a colleague's email, adds a note and takes over", async ({ workspace, mia, ken, open }) => {
  const email = await workspace.email(MATCHA);
  await ken.update(email.id, { assignee: await ken.id() });
  const colleague = agentInbox(await open(ken, email.path));
  const ui = agentInbox(await open(mia, "/search?text=matcha"));
  await expect(ui.page.getByRole("link", { name: /Matcha whisk/ })).toBeVisible();
  await ui.page.goto(`${workspace.url}/inbox/all`);
  await ui.select("Matcha whisk");
  await ui.send("Ken is out today.", "Note");
  await expect(colleague.log).toContainText("Ken is out today.");

  await ui.pane.getByRole("tab", { name: "Reply" }).click();
  await expect(ui.pane).toContainText("Ken Sato is handling this conversation.");
  await checkScreen(ui.page, "covering");
  await ui.button("Take over to reply").click();
  await expect(ui.button("Resolve")).toBeVisible();
  await mia.note(email.id, "I have it.");
  await expect(colleague.log).toContainText("I have it.");
  await expect(colleague.button("Take over")).toBeVisible();
});

test("an agent takes over a colleague's chat and replies", async ({ workspace, mia, ken, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  await ken.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.button("Take over").click();
  await expect(ui.button("End chat")).toBeVisible();
  await ui.send("Mia here.");
  await expect.poll(chat.messages).toContain("Mia here.");
  await expect(ui.log).toContainText("Mia Berg took this conversation");

  const { status } = agentControls(ui.page);
  await expect(status).toHaveText("Busy");
  await mia.update(chat.id, { assignee: await ken.id() });
  await expect(ui.log).toContainText("Mia Berg assigned this to Ken Sato");
  await expect(status).toHaveText("Offline");
});

test("an agent reopens a colleague's conversation and replies at once", async ({ workspace, mia, ken, open }) => {
  const email = await workspace.email(MATCHA);
  await ken.update(email.id, { assignee: await ken.id() });
  await ken.update(email.id, { status: "resolved" });
  const ui = agentInbox(await open(mia, email.path));
  await ui.button("Reopen").click();
  await expect(ui.log.getByText("Mia Berg reopened this")).toBeVisible();
  await expect(ui.log).toContainText("Ken Sato resolved this");
  await expect(ui.pane.getByRole("tab", { name: "Reply" })).toHaveAttribute("aria-selected", "true");
  expect(await mia.conversation(email.id)).toMatchObject({ status: "open", assignee: await mia.id() });
});

test("an agent triages a waiting chat without taking it", async ({ workspace, mia, rio, open }) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  const restricted = agentInbox(await open(rio, chat.path));
  await expect(restricted.panel.getByRole("button", { name: /^Priority/ })).toBeDisabled();
  await expect(restricted.panel).toContainText(/Take this conversation first|may not pick from the queue/);

  const ui = agentInbox(await open(mia, chat.path));
  await ui.panel.getByRole("button", { name: /^Priority/ }).click();
  await ui.option("Urgent").click();
  await expect(ui.page.getByText("Priority set to Urgent")).toBeVisible();
  await ui.panel.getByRole("button", { name: "Add tag" }).click();
  await ui.keys.type("chipped cup");
  await ui.option("Create “chipped cup”").click();
  await expect.poll(() => mia.conversation(chat.id)).toMatchObject({ priority: 9, tags: ["chipped cup"] });
  expect((await mia.conversation(chat.id)).assignee).toBeFalsy();
});

test("a restricted agent sees who can grant access", async ({ workspace, ken, rio, open }) => {
  const email = await workspace.email(MATCHA);
  await ken.update(email.id, { assignee: await ken.id() });
  const page = await open(rio, "/inbox/all");
  await expect(page.getByText("but not those of colleagues")).toBeVisible();
  // The answer must not reveal whether the conversation exists.
  for (const path of ["/conversations/999", email.path]) {
    await page.goto(workspace.url + path);
    await expect(page.getByText("or Ada Novak can change your queues or role")).toBeVisible();
    await expect(page.locator("body")).not.toContainText(/Ken Sato|Matcha/);
  }
  await checkScreen(page, "denied-link");
  await page.goto(`${workspace.url}/reports`);
  await expect(page.getByText("Ask Ada Novak for access.")).toBeVisible();
});

test("an invitation gives the fixtures' settings, and warns of a missing queue", async ({ workspace, ada, open }) => {
  await workspace.email(MATCHA);
  const admin = await open(ada, "/settings/people/invite", { account: true });
  const { button, field } = controls(admin);
  await field("Email addresses").fill(`Noa Levi <noa@${workspace.domain}>`);
  await expect(admin.getByText("they will see and receive no conversations")).toBeVisible();
  await checkScreen(admin, "invite-no-queue");
  await button("Invite 1 person").click();
  await button("Done").click();

  const { agents } = await workspace.admin.get<Schemas["AgentPage"]>("/agents");
  const [noa, mia] = ["Noa Levi", "Mia Berg"].map((name) => agents.find(({ settings }) => settings.name === name));
  expect(noa?.settings).toEqual({ ...mia?.settings, name: "Noa Levi", queues: [], teams: [] });

  const ui = agentInbox(await open(workspace.staff("Noa Levi")));
  await expect(ui.page.getByText("You are not in a queue yet")).toBeVisible();
  await expect(ui.page.getByText("Ask Ada Novak to add you to one.")).toBeVisible();
  await checkScreen(ui.page, "inbox-no-queue");
  await workspace.admin.put(`/agents/${noa?.id}`, { ...noa?.settings, queues: [await workspace.queueId("Support")] });
  await expect(ui.page.getByText("1 conversation is waiting")).toBeVisible();

  await admin.goto(`${workspace.url}/settings/people/invite`);
  await button("Select all queues").click();
  await expect(admin.getByText("they will see and receive no conversations")).toBeHidden();
});

test("an empty inbox says why nothing arrives", async ({ mia, ada, open }) => {
  const page = await open(mia);
  await expect(page.getByText("Your status is Offline, so no new conversations")).toBeVisible();
  await checkScreen(page, "inbox-offline");
  await page.getByRole("button", { name: "Start receiving conversations" }).click();
  await expect(page.getByText("You are available, so new conversations")).toBeVisible();

  const admin = await open(ada, undefined, { account: true });
  await admin.getByRole("link", { name: "Choose your queues" }).click();
  await expect(admin.getByRole("heading", { name: "Ada Novak" })).toBeVisible();
});

test.describe("a workspace from 1.0", () => {
  test.use({ tenantExtra: `agent = [{ name = "Mia Berg", role = "agent" }, { name = "Ken Sato", role = "agent" }]` });
  test.beforeEach(({ workspace }) =>
    workspace.admin.put("/resources/staff_policy/default", { shared_inbox: false, notification_emails: false }),
  );

  test("emails its team once an administrator allows it, without content if they choose", async ({
    workspace,
    cluster,
    mia,
    ada,
    open,
  }) => {
    const { email } = await workspace.createAccount(mia);
    await mia.useNotifications();
    const own = await open(ada, "/account/notifications", { account: true });
    await expect(own.getByText("Notification emails are turned off in this workspace")).toBeVisible();
    await own.goto(`${workspace.url}/settings/staff-policy`);
    await expect(own.getByRole("switch", { name: "Email unread notifications" })).not.toBeChecked();
    await own.getByText("Email unread notifications").click();
    await own.getByText("Show the customer and the message").click();
    await expect
      .poll(() => workspace.admin.get("/staff-policy"))
      .toEqual({
        shared_inbox: false,
        supervisors_edit_agents: true,
        notification_emails: true,
        notification_content: false,
      });
    await checkScreen(own, "staff-policy");

    const chat = await workspace.chat("Ann Lee", "Do you ship to Norway?");
    const received = await cluster.mailbox.receive(email, `/conversations/${chat.number}`);
    expect(received.subject).toBe("A customer is waiting, and nobody is available: #1");
    expect(received.text).not.toMatch(/Ann Lee|Norway/);
  });

  test("stays restricted until an administrator shares the inbox", async ({ workspace, mia, ken, ada, open }) => {
    const email = await workspace.email(MATCHA);
    await ken.update(email.id, { assignee: await ken.id() });
    const ui = agentInbox(await open(mia, "/inbox/all"));
    await expect(ui.page.getByText("but not those of colleagues")).toBeVisible();

    const admin = await open(ada, "/settings/people/invite", { account: true });
    const { button } = controls(admin);
    await expect(admin.getByRole("button", { name: /Role$/ })).toHaveText("Restricted agent");
    await button("Cancel").click();
    await checkScreen(admin, "share-inbox");
    await button("Share the inbox").click();
    await admin.getByRole("alertdialog").getByRole("button", { name: "Share the inbox" }).click();
    await expect(admin.getByText("2 people now share the inbox")).toBeVisible();
    await expect(ui.rows).toHaveText([/Matcha whisk/]);
    expect(await workspace.admin.get("/staff-policy")).toMatchObject({ shared_inbox: true });
  });
});

test("a supervisor sets an agent's status, reassigns their work and signs them out", async ({
  workspace,
  mia,
  sue,
  ada,
  open,
}) => {
  const chat = await workspace.chat("Ann Lee", "Hello?");
  await mia.accept(chat.id);
  const email = await workspace.email(MATCHA);
  await sue.update(email.id, { assignee: await mia.id() });
  const agent = await open(mia);
  const page = await open(sue, "/live");
  await dashboard(page).row("Agents", "Mia Berg").getByRole("button", { name: "Mia Berg", exact: true }).click();
  const button = (name: string) => page.getByRole("button", { name, exact: true }).last();
  await expect(page.getByRole("dialog", { name: "Mia Berg" })).toContainText("Matcha whisk");
  await checkScreen(page, "live-agent-controls");

  await button("Set status").click();
  await page.getByRole("menuitemradio", { name: "Lunch" }).click();
  await expect(agent.getByRole("button", { name: "Your status: Lunch" })).toBeVisible();

  await button("Reassign all").click();
  await page.getByRole("option", { name: "Ken Sato" }).click();
  await button("Reassign").click();
  // Ken is offline, so he cannot have the chat.
  await expect(page.getByText("1 of 2 stays with Mia Berg")).toBeVisible();
  expect((await sue.conversation(email.id)).assignee_name).toBe("Ken Sato");

  await button("Set status").click();
  await page.getByRole("menuitemradio", { name: "Offline" }).click();
  await page.getByRole("alertdialog").getByRole("button", { name: "Sign out" }).click();
  await expect(agent.getByRole("button", { name: "Your status: Offline" })).toBeVisible();
  expect((await sue.conversation(chat.id)).phase).toBe("waiting");

  await button("Set status").click();
  await page.getByRole("menuitem", { name: "Out of office" }).click();
  await button("Turn on").click();
  await expect(agent.getByRole("button", { name: "Your status: Out of office" })).toBeVisible();
  await button("Reassign all").click();
  await expect(page.getByRole("option", { name: "Mia Berg" })).toContainText("Out of office");
  await agent.getByRole("button", { name: "Go online" }).first().click();
  await expect(page.getByRole("option", { name: "Mia Berg" })).toContainText("Available");

  const notified = async () => JSON.stringify(await mia.get("/v1/me/notifications"));
  await expect.poll(notified).toContain("Sue Okafor changed your status");
  await expect.poll(notified).toContain("Sue Okafor reassigned your conversations");

  const log = await open(ada, "/settings/audit", { account: true });
  for (const text of [
    "Changed the status of Mia Berg",
    "Reassigned the conversations of Mia Berg",
    "Signed Mia Berg out",
  ])
    await expect(log.getByText(text)).toBeVisible();
});
