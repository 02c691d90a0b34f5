import { stringify } from "smol-toml";
import { checkScreen, DESKTOP, expect, type Schemas, test } from "./support";
import { agentControls } from "./support/agent";
import { press } from "./support/auth";
import { dashboard } from "./support/live";
import { unreliableNetwork } from "./support/network";

test.use({
  tenantExtra: `
    queue = [{ name = "Support", sla_threshold = "1s" }, { name = "Billing", sla_threshold = "10m" }]
    agent = [
      { name = "Mia Berg", channels = { web_chat = { concurrent_max = 1 } } },
      { name = "Ken Sato", queues = ["Billing"] },
    ]`,
});

test("task 27: a supervisor sees queues and agents live, and monitors in one click", async ({
  workspace,
  mia,
  ken,
  sue,
  open,
  page,
}) => {
  test.slow();
  const network = await unreliableNetwork(page);
  await open(sue, "/console", { page });
  const { stat, row, panel, waits } = dashboard(page);
  await expect(page).toHaveURL(/\/live$/);
  await expect(panel("Agents")).toContainText("No agents are online");

  const chat = await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await expect(row("Queues", "Support")).toContainText("None");
  await mia.accept(chat.id);
  await mia.send(chat.id, "We do.");
  const signedInAt = Date.now();
  await ken.post("/v1/me/sign-in", { presence: { state: "away", reason: "Lunch" } });
  for (const name of ["Gus Holm", "Hal Ito"]) await workspace.chat(name, "Where is my order?");
  await workspace.chat("Ines Costa", "I was charged twice.", { attributes: { topic: "billing" } });

  await expect(stat("Waiting")).toHaveText("3");
  await expect(stat("In progress")).toHaveText("1");
  await expect(waits).toContainText(["Gus Holm", "Hal Ito", "Ines Costa"]);
  await expect(row("Queues", "Support").getByRole("cell")).toHaveText(["2", /\d/, "0", "1", "1", /%/, "0"]);
  await expect(row("Queues", "Support").getByLabel("Over target")).toBeVisible();
  await expect(row("Queues", "Billing").getByLabel("Over target")).toBeHidden();
  await expect(row("Agents", "Ken Sato").getByRole("cell")).toHaveText(["Lunch", /^[1-9]\d*[sm]/, "0", ""]);
  await checkScreen(page, "live-wallboard");

  await test.step("losing the connection does not restart the time in status", async () => {
    const since = async () => {
      const { agents } = await sue.get<Schemas["Wallboard"]>("/v1/reports/wallboard");
      return agents.find(({ name }) => name === ken.name)?.presence_since_ms;
    };
    const before = await since();
    expect(before).toBeGreaterThanOrEqual(signedInAt);
    const inbox = await open(ken);
    await agentControls(inbox).connected();
    await inbox.close();
    await expect(row("Agents", "Ken Sato")).toContainText("Lunch (disconnected)", { timeout: 30_000 });
    expect(await since()).toBe(before);
  });

  await test.step("TV mode says when its numbers are out of date", async () => {
    await press(page, "TV mode");
    await expect(panel("Agents").getByRole("listitem")).toContainText(["Ken Sato", "Mia Berg"]);
    network.state = "losing responses";
    await expect(page.getByText("are not updating")).toBeVisible();
    await network.cut();
    network.state = "up";
    await expect(page.getByText("are not updating")).toBeHidden();
    await page.reload();
    await expect(stat("Waiting")).toHaveText("3");
    await checkScreen(page, "live-tv", { sizes: [DESKTOP] });
    await press(page, "Exit TV mode");
  });

  await press(panel("Agents"), "Mia Berg");
  await expect(page.getByRole("dialog", { name: "Mia Berg" })).toContainText("Ann Lee");
  await checkScreen(page, "live-agent", { sizes: [DESKTOP] });
  await page.keyboard.press("Escape");
  await press(row("Agents", "Mia Berg"), "Monitor");
  await expect(agentControls(page).transcript).toContainText("Do you ship to Norway?");
  expect((await sue.conversation(chat.id)).participants).toEqual([{ agent: await sue.id(), role: "monitor" }]);
});

test("task 28: a supervisor sees why a customer waits, and steps in", async ({ workspace, mia, ken, sue, open }) => {
  await mia.accept((await workspace.chat("Ann Lee", "Do you ship to Norway?")).id);
  await ken.goOnline();
  await workspace.chat("Gus Holm", "Where is my invoice?");
  const hal = await workspace.chat("Hal Ito", "My teapot arrived broken.");
  const page = await open(sue, "/live");
  const { panel, waits } = dashboard(page);
  const why = panel("Why is this customer waiting?");

  await waits.filter({ hasText: "Hal Ito" }).click();
  await expect(why).toContainText("No agent in Support can take it right now.");
  await expect(why).toContainText("1 agent is at capacity.");
  await expect(why).toContainText("1 customer is ahead in line.");
  await press(page, "Move to front");
  await expect(why).toContainText("This customer is next in line.");
  await mia.put("/v1/me/presence", { presence: { state: "away", reason: "Lunch" } });
  await expect(why).toContainText("1 agent is offline or away.");
  await mia.goOnline();
  await expect(why).toContainText("1 agent is at capacity.");

  await press(page, "Choose an agent");
  await page.getByRole("option", { name: "Ken Sato" }).click();
  await expect(page.getByText("Ken Sato is not a member of this queue.")).toBeVisible();
  await checkScreen(page, "live-why");
  await press(page, "Assign to Ken Sato");
  await expect.poll(() => sue.conversation(hal.id)).toMatchObject({ agent: await ken.id() });
  await expect(page.getByText("Assigned manually by Sue Okafor.")).toBeVisible();
  await press(page.getByRole("dialog", { name: "Hal Ito" }), "Close");

  await waits.filter({ hasText: "Gus Holm" }).click();
  await press(page, "Move to queue");
  await page.getByRole("option", { name: "Billing" }).click();
  await expect(why).toContainText("It is being offered to Ken Sato.");
});

test("the longest waits show a contact's new name", async ({ workspace, sue, open }) => {
  await workspace.chat("Ann Lee", "Do you ship to Norway?");
  const { waits } = dashboard(await open(sue, "/live"));
  await expect(waits).toContainText(["Ann Lee"]);
  await sue.patch("/v1/contacts/ann.lee", { fields: { name: "Annabel Lee" } });
  await expect(waits).toContainText(["Annabel Lee"]);
});

test("a long list of agents has pages and filters, and a read-only user has no actions", async ({
  workspace,
  open,
}) => {
  const agents = Array.from({ length: 30 }, (_, n) => ({ name: `Temp ${n + 1}`, role: "read_only" }));
  await workspace.load(stringify({ agent: agents }));
  await workspace.chat("Ann Lee", "Hello?");
  const page = await open(workspace.staff("Temp 1", "supervisor"), "/live");
  const { panel, waits } = dashboard(page);
  const names = panel("Agents").getByRole("rowheader");
  await press(page, "Offline 34");
  await expect(names).toHaveCount(25);
  await press(page, "Next page");
  await expect(names.last()).toHaveText("Temp 30");
  await page.getByRole("searchbox", { name: "Find an agent" }).fill("o");
  await expect(names).toHaveText(["Ada Novak", "Ken Sato", "Sue Okafor"]);
  await page.getByRole("button", { name: "All teams" }).click();
  await page.getByRole("option", { name: "Finance" }).click();
  await expect(names).toHaveText(["Ken Sato"]);

  await waits.click();
  await expect(page.getByText("1 agent is offline or away.")).toBeVisible();
  await expect(page.getByRole("button", { name: /^Move to/ })).toHaveCount(0);
});
