// Uses the example chat page as a customer, and answers as an agent. Set `SCREENSHOT` to a file name to get a picture.

import { createRequire } from "node:module";
import { Kaiwa } from "@kaiwa/sdk";

const { WEB, PAGE_URL, KAIWA_URL, AGENT_TOKEN, NODE_TO_KILL, SCREENSHOT, KAIWA_CHROMIUM } = process.env;
const playwright = createRequire(`${WEB}/`)("@playwright/test");
const expect = playwright.expect.configure({ timeout: 60_000 });

const agent = new Kaiwa({ url: KAIWA_URL, token: AGENT_TOKEN });
const connection = await agent.connect({ storageKey: "agent" });
await connection.command({ type: "sign_in" });
const executablePath = KAIWA_CHROMIUM ?? "/usr/bin/chromium-headless-shell";
const browser = await playwright.chromium.launch({ executablePath, args: ["--disable-gpu"] });
try {
  const page = await browser.newPage({ viewport: { width: 500, height: 780 } });
  const [errors, expected] = [[], []];
  page.on("pageerror", (error) => errors.push(error));

  async function see(...texts) {
    expected.push(...texts);
    await expect(page.locator(".sent, .received")).toHaveText(expected);
    await expect(page.locator(".pending")).toHaveCount(0);
  }
  async function say(text, ...replies) {
    await page.getByLabel("Message").fill(text);
    await page.getByRole("button", { name: "Send" }).click();
    await see(text, ...replies);
  }

  await page.goto(PAGE_URL);
  await expect(page.getByRole("status")).toHaveText("Connected");
  await say("Where is my order?", "I can look that up. What is your order number?");
  await say("10010", "Order 10010 has shipped, and arrives tomorrow.");
  await page.reload();
  await see();
  await say("And 10011?", "I cannot find that order. Let me get a colleague.");

  const offer = async () => (await agent.me.retrieve()).conversations[0];
  await expect.poll(offer).toBeDefined();
  const { conversation, epoch } = await offer();
  await agent.conversations.offer.accept(conversation, { epoch });
  const { entries } = await agent.conversations.entries.list(conversation);
  const notes = entries.filter(({ content }) => content.kind === "note").map(({ content }) => content.body.text);
  expect(notes).toEqual(["This customer has no order 10011."]);

  process.kill(Number(NODE_TO_KILL), "SIGKILL");
  await say("I ordered it as a guest.");
  await connection.command({ type: "message", conversation, body: { text: "Found it! It ships today." } });
  await see("Found it! It ships today.");
  if (SCREENSHOT) await page.screenshot({ path: SCREENSHOT });
  await say("<b>ありがとう</b>");
  await agent.conversations.close(conversation);
  await expect(page.getByText("The conversation has ended")).toBeVisible();
  expect(errors).toEqual([]);
} finally {
  connection.close();
  await browser.close();
}
