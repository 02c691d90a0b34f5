import { checkScreen, expect, type Schemas, test, type Workspace } from "./support";
import { choose, publish, review } from "./support/policy";
import { DESKTOP } from "./support/screen";
import { controls, deleteItem, openSetting, saveBar } from "./support/settings";

const policyOf = async ({ admin }: Workspace) => (await admin.get<Schemas["PolicyView"]>("/policy")).policy;

test("task 39: route a subject that contains “refund”", async ({ workspace, ada, open }) => {
  const page = await open(ada, "/automation/routing", { account: true });
  const { button, field, link, option } = controls(page);
  const tester = page.getByRole("region", { name: "Test routing" });
  await button("New rule").click();
  await field("Name").fill("Refunds");
  await button("Add condition").click();
  await option("Subject").click();
  await field("Value").fill("refund");
  await button("Review changes").click();
  await expect(page.getByText("Choose at least one queue.")).toBeVisible();
  await choose(page.getByRole("main"), "Queue", "Billing");

  await test.step("an invalid expression is reported at its field", async () => {
    await page.getByText("Advanced condition").click();
    await field("CEL expression").fill("attributes.topic ==");
    await button("Run test").click();
    await expect(tester.getByRole("alert")).toBeVisible();
    await button("Review changes").click();
    await expect(field("CEL expression")).toHaveAttribute("aria-invalid", "true");
    await field("CEL expression").clear();
    await page.getByText("Advanced condition").click();
  });

  await field("Subject").fill("Where is my Refund?");
  await button("Run test").click();
  await expect(tester).toContainText(/“Refunds” matches.*Billing.*Ken Sato, Mia Berg/);
  expect((await policyOf(workspace)).rules).toHaveLength(1);
  await checkScreen(page, "routing-rule");

  await link("Back").click();
  await page.getByRole("row", { name: "Refunds" }).getByRole("button", { name: "Move up" }).click();
  await field("Subject").clear();
  await tester.getByText("More details").click();
  await field("Custom attributes").fill("topic = billing");
  await button("Run test").click();
  await expect(tester).toContainText("“Billing questions” matches");
  await expect(page.getByRole("row", { name: "Billing questions" })).toContainText("attributes.topic == 'billing'");
  await checkScreen(page, "routing-rules");
  await expect(await review(page)).toContainText(/Subject contains “refund”.*Refunds, Billing questions/);
  await publish(page);

  expect((await workspace.email({ subject: "Refund for order 7", text: "Please" })).queue).toBe(
    await workspace.queueId("Billing"),
  );
  expect((await workspace.email({ name: "Bo Li", subject: "Teapots", text: "Hi" })).queue).toBe(
    await workspace.queueId("Support"),
  );
});

test("task 38, B6: business hours with holidays keep customers' messages", async ({ workspace, ada, open }) => {
  const before = await policyOf(workspace);
  const page = await open(ada, "/settings/business-hours", { account: true });
  const { button, field, group } = controls(page);
  await button("New schedule").click();
  await group("Monday").getByLabel("Closes").fill("08:00");
  await expect(group("Monday")).toContainText("Closing time must be after opening time");
  await group("Monday").getByLabel("Closes").fill("18:00");
  await button("Copy to all open days").click();

  const day = (offset: number) => new Date(Date.now() + offset * 86_400_000).toISOString().slice(0, 10);
  const event = (name: string, offset: number, more = "DURATION:P1D") =>
    `BEGIN:VEVENT\nSUMMARY:${name}\nDTSTART;VALUE=DATE:${day(offset).replaceAll("-", "")}\n${more}\nEND:VEVENT\n`;
  const events = [
    event("Inventory", -1, "DURATION:P3D"),
    event("Tea day", 80),
    event("Make-up day", 90),
    event("Picnic", 99, "STATUS:CANCELLED"),
  ];
  const buffer = Buffer.from(`BEGIN:VCALENDAR\n${events.join("")}END:VCALENDAR\n`);
  await page
    .locator("main input[type=file]")
    .setInputFiles({ name: "holidays.ics", mimeType: "text/calendar", buffer });
  const importing = page.getByRole("dialog", { name: "Import holidays" });
  await expect(importing).toContainText("Picnic: Canceled");
  await importing.getByText("Tea day").click();
  await choose(importing.getByRole("row", { name: "Make-up day" }), "Hours", "Working day");
  await checkScreen(page, "hours-import");
  await importing.getByRole("button", { name: /^Add \d/ }).click();

  await button("Next month").click();
  await page
    .getByRole("button", { name: /· 9:00/ })
    .last()
    .click();
  await page.getByRole("dialog").getByLabel("Name").fill("Founders’ day");
  await page.getByText("Repeats every year").click();
  await button("Done").click();
  await choose(group("Billing"), "After hours", "Turn customers away");
  await checkScreen(page, "hours-queues", { sizes: [DESKTOP] });
  await field("Name").scrollIntoViewIfNeeded();
  await checkScreen(page, "hours");

  const dialog = await review(page);
  await expect(dialog).toContainText(/Mon–Fri 9:00\sAM – 6:00\sPM/);
  await expect(dialog).toContainText(/Billing\s*After hours, chats and calls are turned away/);
  await field("Change note").fill("Office hours");
  await checkScreen(page, "policy-review");
  await publish(page);

  const [calendar] = Object.values((await policyOf(workspace)).calendars ?? {});
  expect(calendar?.weekly).toHaveLength(5);
  expect(calendar?.exceptions?.filter(({ name }) => name !== "Inventory")).toEqual([
    { date: expect.stringMatching(/^\d\d-\d\d$/), name: "Founders’ day", hours: [] },
    { date: day(90), name: "Make-up day", hours: [{ from_minute: 540, to_minute: 1080 }] },
  ]);
  await expect(workspace.chat("Bo Li", "Hello?", { attributes: { topic: "billing" } })).rejects.toThrow("queue_closed");
  const chat = await workspace.chat("Ann Lee", "Are you there?");
  expect(chat.status).not.toBe("resolved");
  expect(await chat.messages()).toContain("Are you there?");

  await button("History").click();
  await expect(page.getByRole("dialog", { name: "History" })).toContainText("Schedule “Office hours”");
  await checkScreen(page, "policy-history", { sizes: [DESKTOP] });
  await button("Revert to this version").first().click();
  await expect(dialog).toContainText("Deleted");
  await publish(page);
  expect(await policyOf(workspace)).toEqual(before);
});

test("one draft spans skills, queues and the workspace, and survives concurrent changes", async ({
  workspace,
  ada,
  sue,
  open,
}) => {
  const page = await open(ada, "/settings/skills", { account: true });
  const { button, field, link, group } = controls(page);
  const main = page.getByRole("main");
  await button("New skill").click();
  await field("Name").fill("refunds");
  await button("Add").click();
  await checkScreen(page, "skills", { sizes: [DESKTOP] });
  await openSetting(page, "Workspace");
  await choose(main, "Queue priority", "Longest wait");
  await checkScreen(page, "workspace", { sizes: [DESKTOP] });
  await openSetting(page, "Queues");
  await button("New queue").click();
  await field("Name").fill("Returns");
  await page.getByRole("spinbutton", { name: "Service-level target" }).fill("90");
  await checkScreen(page, "queue");
  await page.getByText("Escalation and overflow").click();
  for (const name of ["Add escalation", "Add step", "Add tier"]) await button(name).click();
  await choose(group("Escalations 1"), "Then", "Move to another queue");
  await button("Review changes").click();
  await expect(group("Escalations 1")).toContainText("Choose an option.");
  await choose(group("Escalations 1"), "Queue", "Support");
  await choose(group("Skill relaxation 1"), "Skill", "Refunds");
  await checkScreen(page, "queue-overflow");

  const control = `que_${"7".repeat(32)}`;
  await workspace.admin.put(`/queues/${control}`, { name: "Wholesale" });
  await expect(await review(page)).toContainText("Queue “Returns”: No agents serve this queue");
  await button("Simulate on the last 7 days").click();
  await expect(page.getByRole("dialog")).toContainText("no resolved conversations");
  await checkScreen(page, "policy-findings", { sizes: [DESKTOP] });
  await publish(page);
  const id = await workspace.queueId("Returns");
  const { queues = {}, skills, routing } = await policyOf(workspace);
  expect([skills, routing?.cross_queue]).toEqual([{ refunds: "" }, "longest_wait"]);
  expect(queues[id], "all other settings have the server's defaults").toEqual({
    ...queues[control],
    name: "Returns",
    sla_threshold_ms: 90_000,
    escalations: [{ when: { waited_ms: 300_000 }, action: { move_queue: await workspace.queueId("Support") } }],
    relaxations: [{ after_ms: 120_000, skill: "refunds", change: "prefer" }],
    rings: [{ opens: { after_ms: 60_000 } }],
  });

  await button("Manage agents").click();
  await choose(page.getByRole("dialog"), "Agents", /Mia Berg/);
  await button("Save").click();
  await expect(page.getByRole("region", { name: "Agents" })).toContainText("Mia Berg");

  await test.step("a change to the same setting is a conflict", async () => {
    await field("Greeting").fill("Mine");
    await workspace.admin.put(`/queues/${id}`, { ...queues[id], greeting: "Theirs" });
    await button("Review changes").click();
    await expect(saveBar(page).getByRole("alert")).toBeVisible();
    await saveBar(page).getByRole("button").first().click();
    await expect(field("Greeting")).toHaveValue("Theirs");
  });

  await link("Back").click();
  await link("Wholesale").click();
  await deleteItem(page);
  await expect(link("Returns")).toBeVisible();
  await publish(page);
  expect((await policyOf(workspace)).queues).not.toHaveProperty(control);
  await checkScreen(page, "queues", { sizes: [DESKTOP] });

  const reader = controls(await open(sue, `/settings/queues/${id}`));
  await expect(reader.field("Name")).not.toBeEditable();
  await expect(reader.button("More actions")).toHaveCount(0);
});

test.describe("with one queue and no fallback", () => {
  test.use({
    tenantFile: `queue = [{ name = "Support" }]\nagent = [{ name = "Ada Novak", role = "administrator", queues = ["Support"] }]`,
  });

  test("a second queue does not leave customers without one", async ({ workspace, ada, open }) => {
    const page = await open(ada, "/settings/queues", { account: true });
    await controls(page).button("New queue").click();
    await controls(page).field("Name").fill("Sales");
    await publish(page);
    expect((await workspace.chat("Ann Lee", "Hello")).queue).toBe(await workspace.queueId("Support"));
  });
});
