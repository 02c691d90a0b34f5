import type { Schemas } from "@kaiwa/sdk";
import { Api, CHROMIUM, checkScreen, DESKTOP, expect, PHONE, waitFor } from "./support";
import { agentControls } from "./support/agent";
import { conversationPane } from "./support/conversation";
import { test, useTestPushService } from "./support/push";

test.use({ launchOptions: { executablePath: CHROMIUM }, permissions: ["notifications"], serviceWorkers: "allow" });

const PREFERENCES = "/v1/me/notification-preferences";

test("a team with nobody online learns of a customer by email", async ({ workspace, cluster, mia }) => {
  const { email } = await workspace.createAccount(mia);
  await mia.useNotifications();
  const chat = await workspace.chat("Ann Lee", "Do you ship to Norway?");
  const received = await cluster.mailbox.receive(email, "Do you ship to Norway?");
  expect(received.subject).toBe("A customer is waiting, and nobody is available: #1 · Ann Lee");
  expect(received.text).toContain(`${workspace.url}/conversations/${chat.number}`);
});

test("an agent who closed the tab gets a push that opens the conversation", async ({
  workspace,
  mia,
  sue,
  page,
  context,
  open,
  pushUrl,
}) => {
  await workspace.load(`
    secret = [{ name = "vapid", value = "${Buffer.alloc(32, 7).toString("base64url")}" }]
    [[channel]]
    name = "push"
    channel = "web_chat"
    push = { key = "vapid", contact = "mailto:web@mugs.example", title = "Mugs", allowed_endpoints = ["${pushUrl}/notify/"] }`);
  const email = await workspace.email({ subject: "Wholesale prices", text: "Do you have a price list?" });
  const pushService = new Api(() => pushUrl, "");
  let clientHash = "";
  await page.exposeFunction("subscribeForTest", async (key: string) => {
    const options = { userVisibleOnly: "true", applicationServerKey: key };
    const { data } = await pushService.post<{ data: { clientHash: string } }>("/subscribe", options);
    clientHash = data.clientHash;
    return data;
  });
  await page.addInitScript(useTestPushService);
  await open(mia, "/account/notifications", { page, account: true });
  await page.getByRole("button", { name: "Turn on for this device" }).click();
  await expect(page.getByText("This device", { exact: true })).toBeVisible();
  await checkScreen(page, "notification-devices");

  await page.goto("about:blank");
  await sue.note(email.id, "Do we still offer 20%?", [mia]);
  const data = await waitFor("the push message", async () => {
    const received = await pushService.post<{ data: { messages: string[] } }>("/get-notifications", { clientHash });
    return received.data.messages.find((message) => message.includes("mentioned"));
  });
  const expected = {
    title: "Sue Okafor mentioned you",
    body: "#1 · Paula Marsh · Wholesale prices\nDo we still offer 20%?",
  };
  expect(JSON.parse(data)).toMatchObject(expected);

  const session = await context.newCDPSession(page);
  const workers: { registrationId: string }[] = [];
  session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => workers.push(...registrations));
  await session.send("ServiceWorker.enable");
  const { registrationId } = await waitFor("the service worker", () => workers[0]);
  const inWorker = <Result>(code: string) => context.serviceWorkers().at(-1)?.evaluate<Result>(code);
  // Chromium drops pushes while a worker starts. A repeated push still shows only one notification.
  await expect(async () => {
    await session.send("ServiceWorker.deliverPushMessage", { origin: workspace.url, registrationId, data });
    const shown = "registration.getNotifications().then((all) => all.map(({ title, body }) => ({ title, body })))";
    expect(await inWorker(shown)).toEqual([expected]);
  }).toPass({ timeout: 20_000 });

  // No automation can click a notification, and only a real click may open or focus a window.
  const click = `dispatchEvent(Object.assign(new Event("notificationclick"), { notification, waitUntil: (work) => work.catch(() => {}) }))`;
  const path = await inWorker<string>(`new Promise(async (resolve) => {
    clients.openWindow = resolve;
    [self.notification] = await registration.getNotifications();
    ${click};
  })`);
  expect(path).toBe("/conversations/1");

  await test.step("an open tab shows the conversation instead of a new one", async () => {
    const ui = agentControls(page);
    await page.goto(`${workspace.url}/account`);
    await expect(ui.bell).toHaveAccessibleName("Notifications, 1 unread");
    await inWorker(click);
    await expect(ui.transcript).toContainText("Do we still offer 20%?");
    await expect(ui.bell).toHaveAccessibleName("Notifications");
  });
});

test("an agent chooses events, quiet hours and a digest", async ({ mia, open }) => {
  const page = await open(mia, "/inbox/mine", { account: true, timezoneId: "Europe/Berlin" });
  await expect.poll(() => mia.get(PREFERENCES)).toMatchObject({ time_zone: "Europe/Berlin" });
  await agentControls(page).bell.click();
  await page.getByRole("button", { name: "Notification settings" }).click();
  await page.getByRole("checkbox", { name: "Any new conversation in your queues: Push" }).press("Space");
  await page.getByRole("checkbox", { name: "Someone mentions you: Email" }).press("Space");
  await checkScreen(page, "notification-settings");
  await page.getByText("Quiet hours", { exact: true }).click();
  await page.getByLabel("From", { exact: true }).fill("18:30");
  await page.getByText("Sun", { exact: true }).click();
  await page.getByRole("button", { name: /Send emails/ }).click();
  await page.getByRole("option", { name: "As a daily digest" }).click();
  await expect
    .poll(() => mia.get(PREFERENCES))
    .toMatchObject({
      quiet_hours: { enabled: true, start_minute: 18 * 60 + 30, end_minute: 8 * 60, days: [6] },
      digest: { frequency: "daily" },
    });
  const { events } = await mia.get<Schemas["NotificationPreferences"]>(PREFERENCES);
  expect(events).toContainEqual({ event: "waiting", app: false, push: true, email: false });
  expect(events).toContainEqual({ event: "mention", app: true, push: true, email: false });
  await page.getByRole("button", { name: "Time zone" }).scrollIntoViewIfNeeded();
  await checkScreen(page, "notification-schedule");

  await page.evaluate(() => localStorage.setItem("kaiwa:language", "ja"));
  await page.reload();
  await expect(page.getByRole("checkbox", { name: "メンションされたとき：メール" })).not.toBeChecked();
  await expect.poll(() => mia.get(PREFERENCES)).toMatchObject({ language: "ja" });
  await checkScreen(page, "notification-settings-ja");
});

test("the bell reports a followed conversation and a request for time off", async ({ workspace, mia, sue, open }) => {
  const email = await workspace.email({ subject: "Wholesale prices", text: "Do you have a price list?" });
  await mia.update(email.id, { assignee: await mia.id() });
  const page = await open(sue, email.path);
  const ui = agentControls(page);
  await conversationPane(page).act("Follow");
  await expect(page.getByText("You will be notified of new messages and notes")).toBeVisible();
  await page.goto(`${workspace.url}/contacts`);
  await ui.connected();

  await mia.note(email.id, "I will send the list today.");
  const day = new Date(Date.now() + 14 * 86_400_000).toISOString().slice(0, 10);
  await mia.post("/v1/workforce/me/time-off", { first_day: day, last_day: day, reason: "vacation" });
  await expect(ui.bell).toHaveAccessibleName("Notifications, 2 unread");
  await ui.bell.click();
  await expect(ui.notifications).toContainText("I will send the list today.");
  await expect(page.getByText("Mia Berg requested time off")).toHaveCount(1);
  const date = new Intl.DateTimeFormat("en-US", { dateStyle: "full", timeZone: "UTC" }).format(new Date(day));
  await expect(ui.notifications).toContainText(date);
  await checkScreen(page, "bell");
  await ui.notifications.getByRole("button", { name: /Mia Berg requested time off/ }).click();
  await expect(page).toHaveURL(/\/workforce\/requests/);

  await ui.bell.click();
  await ui.notifications.getByRole("button", { name: /a conversation you follow/ }).click();
  await expect(ui.bell).toHaveAccessibleName("Notifications");
  await conversationPane(page).act("Unfollow");
  await expect.poll(() => sue.get(`/v1/conversations/${email.id}/followers`)).toEqual({ followers: [] });
});

test("an agent adds and removes a colleague as a follower", async ({ workspace, mia, ken, rio, open }) => {
  const email = await workspace.email({ subject: "Wholesale prices", text: "Do you have a price list?" });
  await mia.update(email.id, { assignee: await mia.id() });
  const page = await open(mia, email.path);
  const followers = page.getByRole("region", { name: "Followers" });
  async function add(name: string) {
    await followers.getByRole("button", { name: "Add follower" }).click();
    await page.getByRole("option", { name }).click();
  }
  await followers.getByRole("button", { name: "Followers", exact: true }).click();
  await add("Ken Sato");
  await expect(followers).toContainText("Ken Sato");
  await checkScreen(page, "followers", { sizes: [DESKTOP] });
  await expect
    .poll(() => ken.get("/v1/me/notifications"))
    .toMatchObject({ notifications: [{ title: "Mia Berg added you as a follower" }] });
  await add(rio.name);
  await expect(page.getByText("This teammate cannot see the conversation")).toBeVisible();
  await followers.getByRole("button", { name: "Remove Ken Sato" }).click();
  await expect(followers).toContainText("No followers");

  await page.setViewportSize(PHONE);
  await page.getByRole("button", { name: "Show details" }).click();
  const heading = followers.getByRole("button", { name: "Followers", exact: true });
  if ((await heading.getAttribute("aria-expanded")) === "false") await heading.click();
  await add("Ken Sato");
  await followers.getByRole("button", { name: "Remove Ken Sato" }).scrollIntoViewIfNeeded();
  await checkScreen(page, "followers", { sizes: [PHONE] });
});

test("a rule notifies the people whom an administrator chose", async ({ workspace, ada, sue, open }) => {
  const page = await open(ada, "/automation/rules/new", { account: true });
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  await page.getByRole("textbox", { name: "Name", exact: true }).fill("New ticket");
  await button("Add action").click();
  await page.getByRole("option", { name: "Notify people" }).click();
  await button("Recipients").click();
  await page.getByRole("option", { name: "Sue Okafor" }).click();
  await page.keyboard.press("Escape");
  await page.getByRole("textbox", { name: "Message (optional)" }).fill("Please take a look.");
  await checkScreen(page, "rule-notify");
  await button("Create").click();
  await expect(page.getByRole("row", { name: /New ticket/ })).toContainText("Notify people");

  await workspace.email({ subject: "Refund", text: "The mug is broken." });
  const ui = agentControls(await open(sue));
  await ui.bell.click();
  await expect(ui.notifications).toContainText(/New ticket#1 · Paula Marsh · RefundPlease take a look\./);
});

test("an offer is pushed only while no tab shows it", async ({ workspace, mia, open, pushUrl }) => {
  await workspace.load(`
    secret = [{ name = "vapid", value = "${Buffer.alloc(32, 7).toString("base64url")}" }]
    [[channel]]
    name = "push"
    channel = "web_chat"
    push = { key = "vapid", contact = "mailto:web@mugs.example", title = "Mugs", allowed_endpoints = ["${pushUrl}/notify/"] }`);
  const service = new Api(() => pushUrl, "");
  const { key } = await mia.post<{ key: string }>("/v1/me/push-key", {});
  type Subscription = { endpoint: string; clientHash: string; keys: { p256dh: string; auth: string } };
  const options = { userVisibleOnly: "true", applicationServerKey: key };
  const { endpoint, clientHash, keys } = (await service.post<{ data: Subscription }>("/subscribe", options)).data;
  await mia.post("/v1/me/push-devices", { name: "Phone", endpoint, ...keys });
  const page = await open(mia);
  const ui = agentControls(page);
  await ui.button("Go online").first().click();
  await expect.poll(() => mia.presence()).toBe("available");
  await expect.poll(() => mia.get(PREFERENCES)).toMatchObject({ language: "en" });

  const marked = page.waitForResponse((response) => /"read"/.test(response.request().postData() ?? ""));
  await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await marked;
  await expect(ui.bell).toHaveAccessibleName("Notifications");
  await ui.offers.getByRole("button", { name: "Accept" }).click();

  await page.evaluate(() => Object.defineProperty(document, "hidden", { value: true }));
  await workspace.chat("Bob Ray", "Where is my kettle?");
  const pushed = await waitFor("the push message", async () => {
    const { messages } = (await service.post<{ data: { messages: string[] } }>("/get-notifications", { clientHash }))
      .data;
    return messages.some((message) => message.includes("Bob Ray")) ? messages : undefined;
  });
  expect(pushed.map((message) => JSON.parse(message))).toMatchObject([
    { title: "A conversation is waiting for you to accept it", body: "#2 · Bob Ray\nWhere is my kettle?" },
  ]);
});
