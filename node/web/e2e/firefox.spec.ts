// Playwright needs its own patched Firefox. Puppeteer drives the distribution's build through WebDriver BiDi.

import { mkdirSync } from "node:fs";
import puppeteer, { type Browser } from "puppeteer-core";
import { test as base, DESKTOP, expect, FIREFOX } from "./support";
import { shopPage } from "./support/chat";
import { frameOverflow, newsletter, REMOTE_IMAGES } from "./support/emails";
import { reportViolations } from "./support/fixtures";
import { click, clickButton, send, type, waitForText } from "./support/puppeteer";

const EDITOR = "[contenteditable=true]";
const inWidget = (selector: string) => `kaiwa-widget >>>> ${selector}`;

const test = base.extend<{ firefox: Browser }>({
  firefox: async ({ directory }, use) => {
    const options = { executablePath: FIREFOX, userDataDir: directory, defaultViewport: DESKTOP, timeout: 120_000 };
    const firefox = await puppeteer.launch({ browser: "firefox", ...options });
    await use(firefox);
    await firefox.close();
  },
});

// On a node with several workspaces, the sign-in form also asks for the workspace.
test.use({ nodes: 1 });

test("in Firefox, an agent signs in and answers a chat from the widget", async ({
  workspace,
  mia,
  serve,
  pageErrors,
  firefox,
}) => {
  test.slow();
  const openTab = async (url: string) => {
    const tab = await firefox.newPage();
    tab.on("pageerror", (error) => pageErrors.push(String(error)));
    tab.on("console", (message) => message.text().startsWith("CSP violation") && pageErrors.push(message.text()));
    await tab.evaluateOnNewDocument(reportViolations);
    await tab.goto(url);
    return tab;
  };

  const customer = await openTab(await serve(() => shopPage(workspace)));
  await click(customer, inWidget("#bubble"));
  await type(customer, inWidget("#start-text"), "Any blue mugs?");
  await click(customer, inWidget("#start-form .primary"));

  const { email, password } = await workspace.createAccount(mia);
  const agent = await openTab(`${workspace.url}/sign-in`);
  await type(agent, "input[name=email]", email);
  // Querying elements during a navigation leaves unhandled rejections in Puppeteer.
  await Promise.all([agent.waitForNavigation(), send(agent, "input[type=password]", password)]);
  await waitForText(agent, "button", "Go online");
  await clickButton(agent, "Go online");
  await clickButton(agent, "Accept");
  await waitForText(agent, "[role=log]", "Any blue mugs?");
  await send(agent, EDITOR, "Yes, **two**.");
  await waitForText(customer, inWidget("#entries"), "Yes, two.");
  await send(customer, inWidget("#text"), "Great!");
  await waitForText(agent, "[role=log]", "Great!");

  await type(agent, EDITOR, "A draft");
  await agent.reload();
  await waitForText(agent, EDITOR, "A draft");
  await waitForText(agent, "[role=log] strong", "two");
  expect(await agent.evaluate(() => document.documentElement.scrollWidth - innerWidth)).toBeLessThanOrEqual(0);
  const shots = process.env.KAIWA_SHOTS;
  if (shots) {
    mkdirSync(shots, { recursive: true });
    await agent.screenshot({ path: `${shots}/firefox.png` });
  }
});

test("in Firefox, an HTML email fits, hides remote images and passes on shortcuts", async ({
  workspace,
  mia,
  serve,
  firefox,
}) => {
  test.slow();
  const requests = new Set<string | undefined>();
  const origin = await serve(({ url }) => {
    requests.add(url);
    return { json: {} };
  });
  const { path } = await workspace.email(newsletter(origin));
  const tab = await firefox.newPage();
  await tab.goto(`${workspace.url}${path}#token=${mia.token}`);
  await waitForText(tab, "button", "Show images");
  const logoWidth = () => tab.$eval("iframe", (frame) => frame.contentDocument?.images[0]?.naturalWidth);
  await expect.poll(logoWidth).toBe(1);
  await expect.poll(() => tab.evaluate(frameOverflow)).toBe(0);
  expect([...requests]).toEqual([]);
  await clickButton(tab, "Show images");
  await expect.poll(() => [...requests].sort()).toEqual(REMOTE_IMAGES);

  await tab.focus("iframe");
  await tab.keyboard.press("n");
  await waitForText(tab, "[role=tab][aria-selected=true]", "Note");
  if (process.env.KAIWA_SHOTS) await tab.screenshot({ path: `${process.env.KAIWA_SHOTS}/firefox-email.png` });
});
