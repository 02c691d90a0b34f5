import { checkScreen, expect, test } from "./support";
import { agentInbox } from "./support/inbox";

test("an offer shows who the customer is and their recent conversations", async ({ workspace, mia, open }) => {
  const attributes = { email: "ann@example.org" };
  const earlier = await workspace.chat("Ann Lee", "My kettle leaks.", { attributes });
  await mia.accept(earlier.id);
  await mia.update(earlier.id, { subject: "Leaking kettle", status: "resolved" });
  await workspace.admin.put("/resources/customer_field/loyalty_tier", {});
  await mia.request("PATCH", "/v1/contacts/ann.lee", { fields: { loyalty_tier: "Gold" } });
  const ui = agentInbox(await open(mia));

  await workspace.chat("Ann Lee", "It leaks again.", { attributes });
  await expect(ui.offers.getByRole("list", { name: "Contact" })).toContainText(/ann@example\.org.*Loyalty tierGold/);
  await expect(ui.offers.getByRole("img", { name: /^Unverified/ })).toHaveCount(1);
  await expect(ui.offers.getByRole("link")).toHaveText([/Leaking kettle/]);
  await checkScreen(ui.page, "offer-profile");
  await ui.accept();

  await workspace.chat("Ben Ito", "Do you ship to Norway?");
  await expect(ui.offers).toContainText(/Ben Ito.*No previous conversations/);
});

test("an offer shows no profile to a role that cannot read contacts", async ({ workspace, open }) => {
  await workspace.load(`
    role = [{ name = "temp", permissions = ["conversations:handle"] }]
    agent = [{ name = "Tia Roy", role = "temp", queues = ["Support"] }]`);
  const tia = workspace.staff("Tia Roy");
  await tia.goOnline();
  const ui = agentInbox(await open(tia));
  const lookups: string[] = [];
  ui.page.on("request", (request) => request.url().includes("/v1/contacts") && lookups.push(request.url()));
  await workspace.chat("Ann Lee", "It leaks again.", { attributes: { email: "ann@example.org" } });
  await expect(ui.offers).toContainText("It leaks again.");
  await ui.accept();
  await expect(ui.log).toContainText("It leaks again.");
  expect(lookups).toEqual([]);
});

test("only a claim of identity has a warning icon", async ({ workspace, mia, open }) => {
  const claims = { account_id: "A-7", memberNumber: "88" };
  const others = { language: "de", page: "https://shop.example/", topic: "Returns" };
  const chat = await workspace.chat("Ann Lee", "Hello", { attributes: { ...claims, ...others } });
  await mia.accept(chat.id);
  const { panel, page } = agentInbox(await open(mia, chat.path));
  const values = panel.getByRole("region", { name: "Provided information" }).getByRole("definition");
  await expect(values).toHaveCount(5);
  await expect(values.filter({ has: page.getByRole("img", { name: /^Unverified/ }) })).toHaveText(["A-7", "88"]);
});

test("a call is shown as a call, with a timer", async ({ workspace, open }) => {
  await workspace.load(
    `agent = [{ name = "Val Ito", queues = ["Support"], channels = { voice = { concurrent_max = 1 } } }]`,
  );
  const val = workspace.staff("Val Ito");
  const call = await workspace.chat("Ann Lee", "Hello", { channel: "voice" });
  const ui = agentInbox(await open(val, "/inbox/unassigned"));
  await expect(ui.rows).toHaveText([/Calling \d+:\d\d/]);
  await val.accept(call.id);
  await ui.page.goto(`${workspace.url}${call.path}`);
  const header = ui.pane.locator("header");
  await expect(header).toContainText(/On a call \d+:\d\d/);
  await expect(header.getByRole("timer")).not.toHaveText(await header.getByRole("timer").innerText());
  await checkScreen(ui.page, "call-badge");
  await val.close(call.id);
  await expect(header.getByRole("timer")).toHaveCount(0);
});
