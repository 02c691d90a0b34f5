import { expect, test } from "./support";
import { conversationPane } from "./support/conversation";

test("the composer follows a switch between two asynchronous channels", async ({ workspace, mia, open }) => {
  const { id, path } = await workspace.message({ from: "+447400123456", text: "Can you text me?" });
  await mia.update(id, { assignee: await mia.id() });
  const { customer } = await mia.conversation(id);
  await mia.patch(`/v1/contacts/${customer}`, { add_addresses: [{ channel: "sms", address: "+447400123456" }] });
  const ui = conversationPane(await open(mia, path));
  await ui.act("Continue on another channel");
  await ui.submit("Switch channel");
  await expect(ui.log).toContainText("Channel changed to SMS");
  await expect(ui.pane).toContainText(/To .* · SMS/);
});

test("resolving points out a reply that is still a draft", async ({ workspace, mia, open }) => {
  const { id, path, number } = await workspace.email({ subject: "Cracked lid", text: "Can you replace it?" });
  await mia.update(id, { assignee: await mia.id() });
  const ui = conversationPane(await open(mia, path));
  await ui.editor().fill("A new one ships today.");
  await ui.button("Resolve").click();
  await ui.submit("Resolve");
  await expect(ui.page.getByText(`Your draft reply in #${number} has not been sent`)).toBeVisible();
});
