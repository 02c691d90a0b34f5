// Chromium stands in for the WebViews, with the object that each of them adds to the page.

import { generateKeyPairSync } from "node:crypto";
import type { Page } from "@playwright/test";
import type { BridgeEvent } from "../../widget/bridge/protocol";
import { expect, test } from "../support";
import { CustomerChat, checkPage } from "../support/chat";

const WEBVIEWS = {
  "React Native": "window.ReactNativeWebView = { postMessage: (json) => toApp(json) }",
  WKWebView: "window.webkit = { messageHandlers: { kaiwa: { postMessage: (json) => toApp(json) } } }",
  Android: "window.kaiwaNative = { postMessage: (json) => toApp(json) }",
};

test.use({ viewport: { width: 390, height: 800 }, hasTouch: true });

async function launchApp(page: Page, url: string, webView = WEBVIEWS.Android) {
  const events: BridgeEvent[] = [];
  await page.exposeFunction("toApp", (json: string) => events.push(JSON.parse(json)));
  await page.addInitScript(`${webView}; document.hasFocus = () => false`);
  await page.goto(url);
  const app = {
    send: (command: object) => page.evaluate(`kaiwaBridge.receive(${JSON.stringify(command)})`),
    /** Waits for an event, and forgets all that have arrived. */
    async receives(event: Partial<BridgeEvent>) {
      await expect.poll(() => events).toContainEqual(expect.objectContaining(event));
      events.length = 0;
    },
  };
  await app.receives({ type: "ready", version: 1 });
  return { app, chat: new CustomerChat(page) };
}

for (const [name, webView] of Object.entries(WEBVIEWS)) {
  test(`an app controls the chat in ${name}`, async ({ workspace, mia, page, context }) => {
    const { app, chat } = await launchApp(page, `${workspace.url}/chat?bridge`, webView);
    await app.send({ type: "attributes", attributes: { version: "2.1" } });
    await app.send({ type: "identify", token: workspace.customer("ann").token });
    await app.send({ type: "showCloseButton" });
    await chat.start("Where is my order?");
    const id = await mia.accept();
    expect((await mia.conversation(id)).attributes).toMatchObject({ version: "2.1" });

    await page.getByRole("button", { name: "Close chat" }).click();
    await app.receives({ type: "close" });
    await app.send({ type: "hide" });
    await mia.send(id, "See https://mugs.example/orders/7");
    await app.receives({ type: "unread", count: 1 });
    await app.send({ type: "show" });
    await app.receives({ type: "unread", count: 0 });
    await chat.transcript.getByRole("link").click();
    await app.receives({ type: "link", url: "https://mugs.example/orders/7" });
    await chat.menu("Download transcript");
    await app.receives({ type: "transcript", text: expect.stringContaining("Where is my order?") as never });
    expect(context.pages()).toHaveLength(1);

    await app.send({ type: "theme", theme: "dark" });
    await app.send({ type: "language", language: "ja_JP" });
    await expect(page.locator("kaiwa-widget[lang=ja][data-theme=dark] #panel")).toBeVisible();
    await app.send({ type: "theme", theme: "sepia" });
    await app.receives({ type: "error", command: "theme", code: "invalid_command" });
    if (name === "Android") await checkPage(page, "bridge");
  });
}

test("the app receives an error for a rejected token, and renews an expired one", async ({ workspace, page }) => {
  const { app, chat } = await launchApp(page, `${workspace.url}/chat?bridge`);
  const existing = await workspace.chat("Ann", "Hello");
  await app.send({ type: "identify", token: workspace.token("customer", "ann", { aud: "other" }) });
  await app.receives({ type: "error", command: "identify" });
  await page.getByRole("button", { name: "Try again" }).click();
  await app.receives({ type: "tokenRequired" });
  await app.send({
    type: "identify",
    token: workspace.token("customer", "ann", { exp: Math.floor(Date.now() / 1000) - 3600 }),
  });
  await app.receives({ type: "tokenRequired" });
  await app.send({ type: "identify", token: existing.person.token });
  await chat.send("Still there?");
  await expect.poll(existing.messages).toEqual(["Hello", "Still there?"]);

  await app.send({ type: "identify", token: workspace.customer("bob").token });
  await app.receives({ type: "signedOut" });
  await expect(chat.newChat).toBeVisible();
  await expect(page.getByText("Still there?")).toHaveCount(0);

  await test.step("an unanswered renewal does not keep another customer on screen", async () => {
    await app.send({ type: "identify", token: workspace.token("customer", "ann", { exp: 1_000_000_000 }) });
    await app.receives({ type: "tokenRequired" });
    await app.send({ type: "identify", token: workspace.customer("bob").token });
    await app.send({ type: "identify", token: existing.person.token });
    await chat.shows("Still there?");
  });
});

test("a notification brings the customer back, until they sign out", async ({ workspace, mia, page, serve }) => {
  const sent: { token: string; notification: { body: string }; data: { kaiwa_conversation: string } }[] = [];
  const google = await serve(({ url }, body) => {
    if (url !== "/token") sent.push(JSON.parse(body).message);
    return { json: { access_token: "access" } };
  });
  const private_key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({
    type: "pkcs8",
    format: "pem",
  });
  const account = { project_id: "mugs", client_email: "push@mugs.example", token_uri: `${google}/token`, private_key };
  await workspace.load(`
    secret = [{ name = "firebase", value = '${JSON.stringify(account)}' }]
    widget = [{ name = "app", origins = ["${workspace.url}"], push_channel = "push" }]
    channel = [{ name = "push", channel = "web_chat", push = { title = "Mugs", fcm = { service_account = "firebase", api_url = "${google}" } } }]`);
  const { app, chat } = await launchApp(page, `${workspace.url}/chat?bridge&widget=${workspace.id}/app`);
  const ann = workspace.customer("ann");
  await app.send({ type: "registerDevice", service: "apns", token: "ab" });
  await app.send({ type: "identify", token: ann.token });
  await chat.start("Is there a blue one?");
  const id = await mia.accept();
  await app.receives({ type: "error", command: "registerDevice", code: "unknown_channel" });
  for (const token of ["replaced", "phone"]) {
    await app.send({ type: "registerDevice", service: "fcm", token });
    await app.receives({ type: "deviceRegistered", conversation: id });
  }
  const replyWhenAbsent = async (text: string) => {
    await expect.poll(() => mia.conversation(id)).toMatchObject({ customer_present: false });
    await mia.send(id, text);
    const seq = (await mia.entries(id)).at(-1)?.seq;
    await expect
      .poll(async () => (await mia.conversation(id)).read)
      .toContainEqual({ reader: { role: "provider" }, seq });
    return sent.filter(({ notification }) => notification.body === text).map(({ token }) => token);
  };
  await app.send({ type: "background" });
  expect(await replyWhenAbsent("There is.")).toEqual(["phone"]);
  await app.send({ type: "foreground" });
  await chat.shows("There is.");

  await test.step("a cold start opens the notification's conversation", async () => {
    await mia.close(id);
    await page.locator("#again").click();
    await page.reload();
    await app.receives({ type: "ready" });
    await app.send({ type: "openConversation", conversation: sent[0]?.data.kaiwa_conversation });
    await app.send({ type: "identify", token: ann.token });
    await chat.shows("There is.", "#entries");
  });

  await page.locator("#reopen").click();
  await mia.accept(id);
  await ann.put(`/v1/conversations/${id}/push-subscription`, {
    device: { account: "push", service: "fcm", token: "tablet" },
  });
  await app.send({ type: "signOut" });
  await app.receives({ type: "signedOut" });
  expect(await replyWhenAbsent("Anything else?")).toEqual(["tablet"]);
});
