import { randomBytes } from "node:crypto";
import type { Server } from "node:http";
import { createRequire } from "node:module";
import { Api, test as base, CHROMIUM, expect, freePort, waitFor } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { agentInbox } from "../support/inbox";

declare function subscribeForTest(applicationServerKey: number[]): Promise<PushSubscriptionJSON>;

// `web-push-testing` stands in for the browser vendor's push service. It verifies signatures and decrypts payloads.
const test = base.extend<{ pushUrl: string }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  pushUrl: async ({}, use) => {
    const require = createRequire(import.meta.url);
    const PushServer = require("web-push-testing/src/server.js");
    const { PushApiModel } = require("web-push-testing/src/PushApiModel.js");
    const port = await freePort();
    const service = new PushServer(new PushApiModel(), port);
    service.setRequestHandlers();
    // Its own `startServer` listens on all interfaces.
    const server: Server = service._app.listen(port, "127.0.0.1");
    await use(`http://localhost:${port}`);
    server.close().closeAllConnections();
  },
});

test.use({ launchOptions: { executablePath: CHROMIUM }, permissions: ["notifications"] });

test("a customer who left the site gets the reply as a push notification", async ({
  workspace,
  mia,
  page,
  context,
  open,
  serve,
  pushUrl,
}) => {
  const worker = {
    headers: { "content-type": "text/javascript" },
    body: `importScripts("${workspace.url}/web/worker.js");`,
  };
  const origin = await serve(({ url }) => (url === "/kaiwa-worker.js" ? worker : { body: shopPage(workspace).body }));
  await workspace.load(`
    secret = [{ name = "vapid", value = "${randomBytes(32).toString("base64url")}" }]
    widget = [{ name = "shop", origins = ["${origin}"], push_channel = "push" }]
    [[channel]]
    name = "push"
    channel = "web_chat"
    push = { key = "vapid", contact = "mailto:web@mugs.example", title = "Mugs", allowed_endpoints = ["${pushUrl}/notify/"] }`);
  const pushService = new Api(() => pushUrl, "");
  const chat = await CustomerChat.visit(page, `${origin}/mugs/7`);
  await chat.launcher.click();
  await chat.start("Is there a blue one?");
  const id = await mia.accept();
  const leaveSite = async () => {
    await page.goto("about:blank");
    await expect.poll(() => mia.conversation(id)).toMatchObject({ customer_present: false });
  };

  let clientHash = "";
  await test.step("the customer enables notifications", async () => {
    await page.exposeFunction("subscribeForTest", async (key: number[]) => {
      const options = { userVisibleOnly: "true", applicationServerKey: Buffer.from(key).toString("base64url") };
      const { data } = await pushService.post<{ data: { clientHash: string } }>("/subscribe", options);
      clientHash = data.clientHash;
      return data;
    });
    await page.evaluate(() => {
      PushManager.prototype.subscribe = async (options) => {
        const subscription = await subscribeForTest(Array.from(options?.applicationServerKey as Uint8Array));
        return { toJSON: () => subscription } as PushSubscription;
      };
    });
    await checkPage(page, "widget-push");
    await page.locator("#notify").click();
    await chat.shows("told of answers", "#banner");
  });

  await leaveSite();
  const expected = { title: "Mugs", body: "There is, with a red ribbon." };
  await mia.send(id, expected.body);
  const data = await waitFor("the push message", async () => {
    const received = await pushService.post<{ data: { messages: string[] } }>("/get-notifications", { clientHash });
    return received.data.messages[0];
  });
  expect(JSON.parse(data)).toMatchObject({ ...expected, url: `${origin}/mugs/7` });

  await test.step("the site's service worker displays the notification", async () => {
    await page.goto(origin);
    const session = await context.newCDPSession(page);
    const workers: { scopeURL: string; registrationId: string }[] = [];
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => workers.push(...registrations));
    await session.send("ServiceWorker.enable");
    const { registrationId } = await waitFor("the service worker", () =>
      workers.find(({ scopeURL }) => scopeURL.startsWith(origin)),
    );
    // Chromium drops pushes while a worker starts. A repeated push still shows only one notification.
    await expect(async () => {
      await session.send("ServiceWorker.deliverPushMessage", { origin, registrationId, data });
      const shown = await page.evaluate(async () => {
        const notifications = await (await navigator.serviceWorker.ready).getNotifications();
        return notifications.map(({ title, body }) => ({ title, body }));
      });
      expect(shown).toEqual([expected]);
    }).toPass({ timeout: 20_000 });
  });

  await test.step("the agent is notified when the subscription has expired", async () => {
    await leaveSite();
    await pushService.post(`/expire-subscription/${clientHash}`);
    const agent = agentInbox(await open(mia, `/conversations/${id}`));
    await agent.send("Shall we send it?");
    await expect(agent.log).toContainText("push subscription has expired or was canceled");
  });
});
