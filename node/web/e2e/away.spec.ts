// Tests presence in real time. Playwright keeps every tab visible, and disables timer throttling and the back/forward
// cache, which would hide the problems that these tests look for. They use Puppeteer with Chromium's defaults instead.

import { setTimeout as delay } from "node:timers/promises";
import puppeteer, { type Page } from "puppeteer-core";
import { test as base, CHROMIUM, expect, Staff } from "./support";
import { click, clickButton, inWidget, send, type, waitForText } from "./support/puppeteer";

/** Chromium throttles timers to one per minute after a tab has been hidden for up to five minutes. */
const BACKGROUND_MS = Number(process.env.KAIWA_BACKGROUND_MINUTES ?? 7) * 60_000;
/** Time allowed to record that a page was left. Includes the node's two-second grace period for reloads. */
const GONE_MS = 6000;
/** Time allowed to requeue a disconnected agent's chats, after a `disconnect_grace` of one minute. */
const REQUEUED_MS = 75_000;
/** Time allowed to detect a silent node (ten seconds) and connect to another. Throttled timers would take minutes. */
const SILENT_NODE_MS = 16_000;
/** Time allowed for a page to reconnect after it becomes visible or loses its node. */
const BACK_MS = 5000;
const BOTH_PRESENT = { agent: "available", customer: "present", phase: "assigned" };

/** An agent and a customer who chat in two tabs of one browser, both connected to node 1. */
interface Session {
  inbox: Page;
  chat: Page;
  id: string;
  state(): Promise<Partial<typeof BOTH_PRESENT>>;
  expectState(expected: Partial<typeof BOTH_PRESENT>, withinMs: number): Promise<void>;
  /** Sends a signal to all of the browser's processes. */
  signal(signal: NodeJS.Signals): void;
}

const test = base.extend<{ session: Session }>({
  session: async ({ cluster, workspace, mia, directory, pageErrors }, use) => {
    const args = ["--headless", "--no-first-run", "--no-sandbox", "--disable-gpu", "--disable-background-networking"];
    const browser = await puppeteer.launch({
      executablePath: CHROMIUM,
      ignoreDefaultArgs: true,
      args: [...args, "--disable-component-update", "--window-size=1440,900", `--user-data-dir=${directory}`],
      defaultViewport: null,
      timeout: 120_000,
    });
    // Puppeteer starts the browser in its own process group.
    const signal = (name: NodeJS.Signals) => process.kill(-Number(browser.process()?.pid), name);
    const openTab = async (path: string, token: string) => {
      const tab = await browser.newPage();
      tab.on("pageerror", (error) => pageErrors.push(String(error)));
      await tab.goto(`${workspace.url}${path}#token=${token}`);
      return tab;
    };
    try {
      const chat = await openTab("/chat", workspace.customer("ann").token);
      await click(chat, inWidget("#new-chat"));
      await type(chat, inWidget("#start-text"), "Hello?");
      await click(chat, inWidget("#start-form .primary"));
      const inbox = await openTab("/inbox/mine", mia.token);
      await clickButton(inbox, "Go online");
      await clickButton(inbox, "Accept");
      await waitForText(inbox, "[role=log]", "Hello?");
      const id = (await mia.me()).conversations[0]?.conversation ?? "";
      // No test stops node 3.
      const observer = new Staff(() => cluster.node(3).url, mia.token, mia.name);
      const state = async () => {
        const { customer_present, phase } = await observer.conversation(id);
        return { agent: await observer.presence(), customer: customer_present ? "present" : "absent", phase };
      };
      const expectState: Session["expectState"] = (expected, timeout) =>
        expect.poll(state, { timeout, intervals: [100] }).toMatchObject(expected);
      await use({ inbox, chat, id, state, expectState, signal });
    } finally {
      signal("SIGKILL");
    }
  },
});

test.use({ nodes: 3, tenantExtra: `agent = [{ name = "Mia Berg", disconnect_grace = "1m" }]` });
test.slow();

test("a customer who navigates away is absent, and continues on return", async ({ workspace, mia, session }) => {
  const { inbox, chat, id, expectState } = session;
  const customerSees = (text: string) => waitForText(chat, inWidget("#entries"), text, BACK_MS);
  const customerSends = async (text: string) => {
    await send(chat, inWidget("#text"), text);
    await waitForText(inbox, "[role=log]", text, BACK_MS);
  };
  await chat.bringToFront();
  await expectState(BOTH_PRESENT, BACK_MS);
  const loadedAt = await chat.evaluate(() => performance.timeOrigin);
  await chat.goto(`${workspace.url}/livez`);
  await expectState({ customer: "absent" }, GONE_MS);
  await mia.send(id, "Written meanwhile");
  await chat.goBack();
  await customerSees("Written meanwhile");
  console.log(
    `restored from the back/forward cache: ${loadedAt === (await chat.evaluate(() => performance.timeOrigin))}`,
  );
  await expectState(BOTH_PRESENT, BACK_MS);
  await customerSends("I am back");

  // The first page stays in the back/forward cache, with command numbers that a second page then uses.
  for (const path of ["/livez", "/chat"]) await chat.goto(workspace.url + path);
  await customerSees("I am back");
  await customerSends("From the second page");
  await Promise.all([chat.waitForNavigation(), chat.evaluate(() => history.go(-2))]);
  await customerSees("From the second page");
  await customerSends("From the first again");
});

test("background tabs stay present, and fail over despite throttled timers", async ({ cluster, session }) => {
  test.setTimeout(BACKGROUND_MS + 300_000);
  const expectPresentFor = async (ms: number) => {
    for (const end = Date.now() + ms; Date.now() < end; await delay(500))
      expect(await session.state()).toEqual(BOTH_PRESENT);
  };
  const browser = session.inbox.browser();
  await (await browser.newPage()).bringToFront();
  for (const tab of [session.inbox, session.chat])
    await expect.poll(() => tab.evaluate(() => document.hidden)).toBe(true);
  await session.inbox.evaluate(() => void setInterval(() => performance.mark("tick"), 500));
  // A tab behaves differently while a debugger is attached.
  const browserWSEndpoint = browser.wsEndpoint();
  await browser.disconnect();
  await expectPresentFor(BACKGROUND_MS);

  await test.step("the node that serves both pages stops responding for 30 seconds", async () => {
    cluster.node(1).process.child.kill("SIGSTOP");
    await delay(SILENT_NODE_MS);
    await expectPresentFor(30_000 - SILENT_NODE_MS);
    cluster.node(1).process.child.kill("SIGCONT");
    await cluster.node(1).waitUntil("/readyz");
  });

  await test.step("the next node, to which the pages failed over, is killed", async () => {
    await cluster.node(2).kill();
    await delay(BACK_MS);
    await expectPresentFor(15_000);
  });

  const tabs = await (await puppeteer.connect({ browserWSEndpoint, defaultViewport: null })).pages();
  const inbox = tabs.find((tab) => tab.url().includes("/inbox"));
  if (!inbox) throw new Error("the inbox is no longer open");
  await inbox.bringToFront();
  await inbox.waitForSelector("[data-connection=connected]", { timeout: BACK_MS });
  const ticks = await inbox.evaluate(() => performance.getEntriesByName("tick").map(({ startTime }) => startTime));
  const longestGapMs = Math.max(...ticks.map((tick, index) => tick - (ticks[index - 1] ?? tick)));
  expect(longestGapMs, "the browser throttled a 500 ms timer").toBeGreaterThan(30_000);
});

test("an agent is disconnected while the computer sleeps, and available afterward", async ({ session }) => {
  session.signal("SIGSTOP");
  await Promise.all([delay(30_000), session.expectState({ agent: "disconnected" }, 20_000)]);
  session.signal("SIGCONT");
  await session.expectState({ agent: "available" }, BACK_MS);
});

// Chromium freezes tabs to save energy. No scripts run, but sockets stay open.
test("a frozen tab loses its chat, and says so when it resumes", async ({ session: { inbox, chat, expectState } }) => {
  await chat.bringToFront();
  const devtools = await inbox.createCDPSession();
  await devtools.send("Page.setWebLifecycleState", { state: "frozen" });
  await expectState({ agent: "disconnected" }, GONE_MS);
  await expectState({ phase: "waiting" }, REQUEUED_MS);
  await devtools.send("Page.setWebLifecycleState", { state: "active" });
  await inbox.bringToFront();
  for (const text of ["You are now offline", "no longer assigned to you"])
    await waitForText(inbox, "body", text, BACK_MS);
});
