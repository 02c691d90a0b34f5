import { generateKeyPairSync, type KeyObject, randomBytes } from "node:crypto";
import { Api, CHROMIUM, checkScreen, expect, waitFor } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { agentInbox } from "../support/inbox";
import { test, useTestPushService } from "../support/push";

test.use({ launchOptions: { executablePath: CHROMIUM }, permissions: ["notifications"], serviceWorkers: "allow" });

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
    await page.exposeFunction("subscribeForTest", async (key: string) => {
      const options = { userVisibleOnly: "true", applicationServerKey: key };
      const { data } = await pushService.post<{ data: { clientHash: string } }>("/subscribe", options);
      clientHash = data.clientHash;
      return data;
    });
    await page.addInitScript(useTestPushService);
    await page.reload();
    await expect(page.locator("#notify")).toBeVisible();
    await checkPage(page, "widget-push");
    await page.locator("#notify").click();
    await chat.shows("We'll notify you", "#banner");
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
      for (const message of ["The site's own", '{"title":"Sale"}', data]) {
        await session.send("ServiceWorker.deliverPushMessage", { origin, registrationId, data: message });
      }
      const shown = await page.evaluate(async () => {
        const notifications = await (await navigator.serviceWorker.ready).getNotifications();
        return notifications.map(({ title, body }) => ({ title, body }));
      });
      expect(shown).toEqual([expected]);
    }).toPass({ timeout: 20_000 });
  });

  await test.step("selecting the notification opens the conversation", async () => {
    await chat.command("close");
    // No automation can click a notification, and only a real click may open a window.
    const url = await context
      .serviceWorkers()
      .at(-1)
      ?.evaluate<string>(`new Promise(async (resolve) => {
      clients.openWindow = resolve;
      const [notification] = await registration.getNotifications();
      dispatchEvent(Object.assign(new Event("notificationclick"), { notification, waitUntil() {} }));
    })`);
    expect(url).toBe(`${origin}/mugs/7#kaiwa=${id}`);
    await page.goto(url ?? "");
    await chat.shows(expected.body);
    await expect(page.locator("#notify")).toHaveText("Turn off notifications");
  });

  await test.step("the agent is notified when the subscription has expired", async () => {
    await leaveSite();
    await pushService.post(`/expire-subscription/${clientHash}`);
    const agent = agentInbox(await open(mia, `/conversations/${id}`));
    await agent.send("Shall we send it?");
    await expect(agent.log).toContainText("push subscription has expired or was canceled");
  });

  await test.step("signing out ends the subscription", async () => {
    await page.goto(origin);
    const removal = page.waitForResponse((response) => response.request().postData()?.includes("remove") ?? false);
    await chat.command("signOut");
    expect((await removal).status()).toBe(200);
    await expect.poll(() => page.evaluate(() => localStorage.getItem("subscription"))).toBeNull();
  });
});

test("an administrator sets up push notifications, and sees an error for an invalid key", async ({ ada, open }) => {
  const page = await open(ada, "/settings/channels", { account: true });
  await page.getByRole("link", { name: /Push notifications/ }).click();
  const field = (name: string) => page.getByRole("textbox", { name });
  await field("Title").fill("Mugs");
  await page.getByRole("button", { name: "Generate" }).click();
  await field("Contact").fill("mailto:web@mugs.example");
  await page.getByText("Send through Apple").click();
  const pem = (key: KeyObject) => key.export({ type: "pkcs8", format: "pem" }).toString();
  await field("Signing key").fill(pem(generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey));
  await field("Key ID").fill("ABC123DEFG");
  await field("Team ID").fill("DEF123GHIJ");
  await field("Bundle ID").fill("com.example.mugs");
  await page.getByText("Send through Firebase").click();
  await field("Service account key").fill('{"project_info": {}}');
  const save = page.getByRole("button", { name: /^(Create|Save)/ });
  await save.click();
  await expect(page.getByText("FCM service account is invalid")).toBeVisible();
  await checkScreen(page, "settings-push");

  const private_key = pem(generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey);
  const account = {
    project_id: "mugs",
    client_email: "push@mugs.example",
    token_uri: "https://mugs.example",
    private_key,
  };
  await field("Service account key").fill(JSON.stringify(account));
  await save.click();
  await expect(page.getByText("is invalid")).toBeHidden();
});
