import { checkScreen, expect, test } from "./support";
import { agentInbox } from "./support/inbox";
import { controls, save, saveBar } from "./support/settings";

const QUESTION = "How do I return an item?";

/** A scripted model. It refunds on request, quotes its first source, and otherwise hands off. */
function model(_: unknown, body: string) {
  const { messages, response_format } = JSON.parse(body);
  const { sources: [source] = [], conversation } = JSON.parse(messages[1].content);
  const summary = "The teapot of order 1042 arrived broken, and the customer wants their money back.";
  let step: object = { action: "handoff", summary };
  if (conversation.at(-1).text.includes("1042"))
    step = { action: "call", name: "refund_order", with: { order: "1042" } };
  else if (source)
    step = {
      action: "answer",
      sources: [source.id],
      text: messages[0].content.includes("generous") ? "You have 90 days." : source.content,
    };
  return { json: { choices: [{ message: { content: response_format ? JSON.stringify({ step }) : summary } }] } };
}

test.use({
  tenantExtra: `article = [{ name = "returns", title = { en = "${QUESTION}" }, text = { en = "You can return an unused item within 30 days." } }]`,
});

test("an administrator builds and tests an AI agent, and an agent approves its action", async ({
  workspace,
  ada,
  mia,
  open,
  serve,
}) => {
  test.slow();
  const refunds: string[] = [];
  const shop = await serve(
    ({ url, headers }, body) => void refunds.push(`${url} ${headers.authorization} ${JSON.parse(body).customer}`),
  );
  const page = await open(ada, "/settings/ai-providers", { account: true });
  const { button, link, field, option } = controls(page);
  const dialog = page.getByRole("dialog");

  await test.step("connect a provider", async () => {
    await expect(link("New provider")).toBeVisible();
    await checkScreen(page, "ai-providers");
    await page.getByRole("link", { name: "llama.cpp" }).click();
    await field("Base URL").fill(await serve(model));
    await field("Model").fill("scripted");
    await save(page);
    await button("Test connection").click();
    await expect(page.getByText("It followed the response format")).toBeVisible();
    await checkScreen(page, "ai-provider");
  });

  await test.step("add a tool", async () => {
    await link("AI tools").click();
    await link("New tool").click();
    await field("Name").fill("refund_order");
    await field("Description").fill("Refunds an order in full.");
    await field("URL").fill(`${shop}/refunds/{{ order }}`);
    await page.getByRole("button", { name: "Method" }).click();
    await option("POST").click();
    await expect(page.getByRole("radio", { name: "A person approves" })).toBeChecked();
    await page.getByLabel("Bearer token", { exact: true }).fill("shop-token");
    await field("Input name").fill("customer");
    await page.getByRole("button", { name: "Verified email address" }).click();
    await option("Verified customer ID").click();
    await button("Create").click();
    await expect(page.getByText("Add an input named “order”.")).toBeVisible();
    await button("Add input").click();
    await field("Input name").last().fill("order");
    await checkScreen(page, "ai-tool");
    await save(page);
  });

  await test.step("try the agent, save the question and publish", async () => {
    await link("AI agents").click();
    await link("New AI agent").click();
    await field("Name").fill("Robin");
    await page.getByText("refund_order").click();
    await page.getByRole("region", { name: "Where it answers" }).getByRole("button").first().click();
    await option("Support").click();
    await page.keyboard.press("Escape");
    await field("Customer’s message").fill(QUESTION);
    await button("Send").click();
    await expect(page.getByRole("log", { name: "Test chat" })).toContainText("within 30 days");
    await button("Add to test bench").click();
    await page.getByText("Show steps").click();
    await checkScreen(page, "ai-agent");
    await button("Publish").click();
    await expect(dialog).toContainText("1 of 1 passed");
    await dialog.getByRole("button", { name: "Publish" }).click();
    await expect(page.getByRole("heading", { name: "Robin" })).toBeVisible();
  });

  await test.step("the bench catches a draft that breaks the answer", async () => {
    await field("Instructions").fill("Be generous.");
    await button("Save draft").click();
    await expect(saveBar(page)).toHaveCount(0);
    await page.reload();
    await expect(field("Instructions")).toHaveValue("Be generous.");
    await button("Publish").click();
    await dialog.getByText("Newly failing").click();
    await expect(dialog).toContainText("is not in the cited sources");
    await checkScreen(page, "ai-bench");
    await button("Cancel").click();
  });

  await test.step("customers get the published version, and a person approves the refund", async () => {
    const chat = await workspace.chat("Ann Lee", QUESTION);
    await expect.poll(async () => String(await chat.messages())).toContain("within 30 days");
    await chat.send("Order 1042 arrived broken. Please refund it.");
    await mia.accept(chat.id);
    const inbox = await open(mia, chat.path);
    const { log, panel } = agentInbox(inbox);
    const approval = inbox.getByRole("region", { name: "Approval request" });
    await expect(log).toContainText("AI summary: The teapot");
    await expect(approval).toContainText("ann.lee");
    await checkScreen(inbox, "ai-approval");
    expect(refunds).toEqual([]);
    await approval.getByRole("button", { name: "Approve and run" }).click();
    await expect(log).toContainText("succeeded");
    await expect(approval).toHaveCount(0);
    expect(refunds).toEqual(["/refunds/1042 Bearer shop-token ann.lee"]);
    await panel.getByRole("button", { name: "Proposed action" }).click();
    await expect(inbox.getByRole("dialog")).toContainText("an action needs approval");
    await checkScreen(inbox, "ai-trace");
  });
});

test("a tool is added from an MCP server, with the customer's address bound", async ({ ada, open, serve }) => {
  const properties = { email: { type: "string" }, order: { type: "integer", description: "The order number." } };
  const results: Record<string, object> = {
    initialize: {
      protocolVersion: "2025-06-18",
      capabilities: { tools: {} },
      serverInfo: { name: "shop", version: "1" },
    },
    "tools/list": {
      tools: [
        {
          name: "cancel_order",
          description: "Cancels an order.",
          inputSchema: { type: "object", properties, required: ["email", "order"] },
        },
      ],
    },
  };
  const url = await serve((_, body) => {
    const { id, method } = JSON.parse(body);
    return results[method]
      ? { json: { jsonrpc: "2.0", id, result: results[method] } }
      : { status: id === undefined ? 202 : 400 };
  });
  const page = await open(ada, "/settings/mcp-servers/new", { account: true });
  const { link, field } = controls(page);
  await field("Name").fill("Shop");
  await field("URL").fill(url);
  await save(page);
  await expect(link("Add")).toBeVisible();
  await checkScreen(page, "ai-mcp-server");
  await link("Add").click();
  await expect(page.getByRole("button", { name: "Verified email address" })).toBeVisible();
  await page.getByText("Customer confirms").click();
  await field("Confirmation question").fill("Cancel order {{ order }}?");
  await checkScreen(page, "ai-mcp-tool");
  await save(page);
  await expect(page.getByRole("row", { name: "cancel_order" })).toContainText("Customer confirms");
});
