import { expect, type Locator, type Schemas, test } from "../support";
import { CustomerChat, checkPage } from "../support/chat";
import { ANOTHER_WEEKDAY } from "../support/time";

const OPEN = `calendar = [{ name = "office", time_zone = "UTC", weekly = { mon-sun = "00:00-24:00" } }]`;
const CLOSED = `calendar = [{ name = "office", time_zone = "UTC", weekly = { ${ANOTHER_WEEKDAY} = "09:00-17:00" } }]`;

test.use({
  nodes: 1,
  tenantExtra: `${CLOSED}
    queue = [{ name = "Support", calendar = "office" }]
    widget = [{ name = "shop", fields = [{ name = "order", label = { en = "Order number" } }] }]`,
});

async function expectDraft(field: Locator, text: string) {
  await expect(field).toBeVisible();
  await expect(field).toHaveValue(text);
}

test("a customer's typed text is never lost", async ({ cluster, workspace, sue, page, open }) => {
  const ann = workspace.customer("ann");
  const standalone = new CustomerChat(await open(ann));
  const widget = await CustomerChat.visit(page, `${workspace.url}/try#${workspace.id}/shop`);

  await test.step("a closed queue rejects the first message, and the page is reloaded", async () => {
    await widget.command("open");
    await widget.openForm();
    await page.getByLabel("Order number").fill("A-17");
    for (const [name, chat] of Object.entries({ widget, standalone })) {
      await chat.start("My mug is broken.");
      await chat.shows("could not be started");
      await expectDraft(chat.firstMessage, "My mug is broken.");
      await checkPage(chat.page, `${name}-rejected`);
      await chat.page.reload();
      await expectDraft(chat.firstMessage, "My mug is broken.");
    }
    await expectDraft(page.getByLabel("Order number"), "A-17");
  });

  await test.step("the input is cleared once the message is accepted", async () => {
    await workspace.load(OPEN);
    for (const chat of [widget, standalone]) {
      await chat.startButton.click();
      await chat.shows("My mug is broken.", "#entries");
      await expectDraft(chat.input, "");
    }
  });

  await test.step("the chat ends while the customer types, and the queue closes", async () => {
    await standalone.input.fill("One more thing.");
    for (const { conversation } of (await ann.get<Schemas["Me"]>("/v1/me")).conversations)
      await sue.close(conversation);
    await standalone.shows("This chat has ended.");
    await expectDraft(standalone.input, "One more thing.");
    await workspace.load(CLOSED);
    await standalone.page.locator("#compose .primary").click();
    await standalone.shows("Not sent");
    await expectDraft(standalone.input, "One more thing.");
    await checkPage(standalone.page, "standalone-message-rejected");
    await workspace.load(OPEN);
    await standalone.page.getByRole("button", { name: "Try again" }).click();
    await standalone.shows(/One more thing\.\s+.*(Sent|Delivered)/, "#entries");
    await expectDraft(standalone.input, "");
    await standalone.input.fill("One more thing.");
    await standalone.end();
    await standalone.page.locator("#again").click();
    await expectDraft(standalone.firstMessage, "One more thing.");
  });

  await test.step("during an outage, a sent message is retried and unsent text stays", async () => {
    await cluster.node(1).stop();
    await widget.send("Are you there?");
    await widget.input.fill("Hello?");
    await cluster.node(1).start();
    await expect(page.locator(".pending")).toHaveCount(0, { timeout: 30_000 });
    await widget.shows("Are you there?", "#entries");
    await expectDraft(widget.input, "Hello?");
  });
});
