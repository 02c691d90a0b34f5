import { checkScreen, expect, test } from "./support";
import { fromMenu } from "./support/auth";
import { publish } from "./support/policy";
import { controls, openSetting } from "./support/settings";

test.use({
  tenantExtra: `
[[skill]]
name = "refunds"

[[role]]
name = "Auditor"
permissions = ["audit:read"]

[[agent]]
name = "Noa Levi"
role = "Auditor"

[[conversation_field]]
name = "order"

[[customer_field]]
name = "plan"

[[macro]]
name = "escalate"
title = "Escalate to finance"
actions = [{ type = "assign_team", team = "Finance" }, { type = "add_tags", tags = ["vip"] }]
`,
});

test("a deletion says what it affects, and how much", async ({ workspace, ada, ken, open }) => {
  test.slow();
  const page = await open(ada, "/settings/slas", { account: true });
  const { button, link } = controls(page);
  await button("New SLA policy").click();
  await publish(page);
  const changes = [
    { add_tags: ["refund"], fields: { order: "7" } },
    { add_tags: ["refund"], team: "Finance" },
    { add_tags: ["shipping"] },
  ];
  for (const [index, change] of changes.entries()) {
    const chat = await workspace.chat(`Customer ${index}`, "Hello");
    await ada.patch(`/v1/conversations/${chat.id}`, change);
  }
  const email = await workspace.email({ subject: "Invoice", text: "Please resend it." });
  await ada.patch(`/v1/conversations/${email.id}`, { assignee: await ken.id() });
  await workspace.admin.post("/contacts", { customers: [{ customer: "hana", update: { fields: { plan: "pro" } } }] });

  const dialog = page.getByRole("alertdialog", { name: /^Delete/ });
  const confirm = dialog.getByRole("button", { name: "Delete" });
  /** Opens the deletion dialog of the item on the page, and compares its lines. */
  async function ask(lines: string[]) {
    await fromMenu(page, "More actions", "Delete");
    await expect(dialog.getByRole("listitem")).toHaveText(lines);
    await expect(dialog).not.toContainText("More may be affected");
  }
  async function goTo(list: string, item: string) {
    if (await dialog.isVisible()) await button("Cancel").click();
    await openSetting(page, list);
    await page.getByRole("table").getByRole("link", { name: item }).click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(item);
  }

  await test.step("conversations and contacts are counted", async () => {
    await ask(["4 open conversations have this SLA"]);
    await goTo("Conversation fields", "Order");
    await ask(["1 conversation has a value in this field"]);
    await goTo("Contact fields", "Plan");
    await ask(["1 contact has a value in this field"]);
    await goTo("Dispositions", "Refunded");
    await ask(["No conversations have this disposition"]);
    await goTo("People", "Ken Sato");
    await ask(["1 open conversation is assigned to them"]);
    await goTo("Tags", "refund");
    await ask(["2 open conversations have this tag", "No resolved conversations have this tag"]);
    await checkScreen(page, "delete-tag");
    await confirm.click();
    await expect(link("vip")).toBeVisible();
    await expect(link("refund")).toHaveCount(0);
  });

  await test.step("what the server would refuse cannot be confirmed", async () => {
    await goTo("Tags", "vip");
    await ask([
      "No open conversations have this tag",
      "No resolved conversations have this tag",
      "Used by 1 macroEscalate to finance",
    ]);
    await expect(confirm).toBeDisabled();
    await expect(dialog.getByRole("link")).toHaveAttribute("href", /\/automation\/macros\/edit\?name=escalate$/);
    await checkScreen(page, "delete-in-use");
    await expect(workspace.admin.delete("/resources/tag/vip")).rejects.toThrow("in_use");
    await goTo("Roles", "Auditor");
    await ask(["1 person has this roleNoa Levi"]);
    await expect(confirm).toBeDisabled();
    await goTo("Teams", "Finance");
    await ask([
      "1 person is in this teamKen Sato",
      "1 open conversation is assigned to this team",
      "Used by 1 macroEscalate to finance",
    ]);
    await goTo("Queues", "Support");
    await ask([
      "4 open conversations are in this queue",
      "2 people work in this queueKen Sato, Mia Berg",
      "Used by 1 routing ruleFallback",
    ]);
    await expect(confirm).toBeDisabled();
    await checkScreen(page, "delete-queue");
  });

  await test.step("a mailbox and a skill", async () => {
    await page.goto(`${workspace.url}/settings/channels/edit?name=support`);
    await ask(["1 open conversation arrived in this mailbox", "No deliveries are pending or have failed"]);
    await button("Cancel").click();
    await openSetting(page, "Skills");
    await ask(["No one has this skill"]);
    await expect(confirm).toBeEnabled();
  });

  await test.step("a count that fails is not shown as zero", async () => {
    await page.route("**/v1/conversations?*tag=*", (route) => route.fulfill({ status: 400, json: {} }));
    await goTo("Tags", "shipping");
    await fromMenu(page, "More actions", "Delete");
    await expect(dialog).toContainText("More may be affected");
    await expect(dialog.getByRole("listitem")).toHaveCount(0);
  });
});
