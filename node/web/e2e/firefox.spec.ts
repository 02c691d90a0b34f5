// Playwright needs its own patched Firefox. Puppeteer drives the distribution's build through WebDriver BiDi.

import { mkdirSync } from "node:fs";
import puppeteer, { type Browser } from "puppeteer-core";
import { test as base, DESKTOP, expect, FIREFOX } from "./support";
import { shopPage } from "./support/chat";
import { strictSite } from "./support/cobrowse";
import { frameOverflow, newsletter, REMOTE_IMAGES } from "./support/emails";
import { reportViolations } from "./support/fixtures";
import { expectRecording } from "./support/media";
import { click, clickButton, inWidget, send, type, waitForText } from "./support/puppeteer";

const EDITOR = "[contenteditable=true]";

const test = base.extend<{ firefox: Browser }>({
  firefox: async ({ directory }, use) => {
    const options = { executablePath: FIREFOX, userDataDir: directory, defaultViewport: DESKTOP, timeout: 120_000 };
    const extraPrefsFirefox = { "media.navigator.streams.fake": true, "media.navigator.permission.disabled": true };
    const firefox = await puppeteer.launch({ browser: "firefox", extraPrefsFirefox, ...options });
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
  await click(customer, inWidget("#new-chat"));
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

test("in Firefox, the widget stays open, changes its language and records a voice message", async ({
  workspace,
  mia,
  serve,
  open,
  pageErrors,
  firefox,
}) => {
  test.slow();
  const tab = await firefox.newPage();
  tab.on("pageerror", (error) => pageErrors.push(String(error)));
  const origin = await serve(() => shopPage(workspace));
  await tab.goto(origin);
  await click(tab, inWidget("#bubble"));
  await click(tab, inWidget("#new-chat"));
  await send(tab, inWidget("#start-text"), "My mug rattles");
  const id = await mia.accept();
  await mia.send(id, "See https://mugs.example/care or send us the sound.");
  await type(tab, inWidget("#text"), "A draft");
  await tab.goto(`${origin}/next`);
  await waitForText(tab, inWidget("#entries a"), "https://mugs.example/care");
  expect(await tab.$eval(inWidget("#text"), (input) => (input as HTMLTextAreaElement).value)).toBe("A draft");

  await click(tab, inWidget("[aria-label='Record a voice message']"));
  await waitForText(tab, inWidget("[role=timer]"), "0:02");
  await click(tab, inWidget("[aria-label='Stop recording']"));
  await click(tab, inWidget("[aria-label='Send voice message']"));
  const agent = await open(mia, `/conversations/${id}`);
  // Firefox's fake microphone plays 1,000 Hz.
  await expectRecording(agent.getByRole("log").locator("audio"), 1000);

  await tab.evaluate(() => void window.kaiwa.push(["language", "ar"]));
  await tab.waitForSelector("kaiwa-widget[dir=rtl]");
  if (process.env.KAIWA_SHOTS) await tab.screenshot({ path: `${process.env.KAIWA_SHOTS}/firefox-widget.png` });
});

test("in Firefox, an agent co-browses with a customer", async ({ workspace, mia, serve, firefox }) => {
  test.slow();
  const origin = await serve(
    strictSite(workspace, {
      "/": '<h1>Teapots</h1><p>Ann</p><iframe src="/frame"></iframe>',
      "/frame": '<link rel="stylesheet" href="/site.css"><h1>Cups</h1>',
    }),
  );
  await workspace.load(`widget = [{ name = "shop", origins = ["${origin}"], cobrowse = { allow = ["h1"] } }]`);
  const customer = await firefox.newPage();
  await customer.goto(origin);
  await click(customer, inWidget("#bubble"));
  await click(customer, inWidget("#new-chat"));
  await send(customer, inWidget("#start-text"), "I am lost");
  const agent = await firefox.newPage();
  await agent.goto(`${workspace.url}/conversations/${await mia.accept()}#token=${mia.token}`);
  await click(agent, "[aria-label=Co-browse]");
  await click(customer, "kaiwa-cobrowse >>>> .primary");
  await agent.bringToFront();
  const readCopy = () => {
    const inner = (outer?: Document | null) => outer?.querySelector("iframe")?.contentDocument;
    const copy = inner(inner(document));
    return [copy, inner(copy)].map((page) => {
      const heading = page?.querySelector("h1");
      return heading && `${page?.body.textContent} ${getComputedStyle(heading).color} ${page?.compatMode}`;
    });
  };
  await expect
    .poll(() => agent.evaluate(readCopy), { timeout: 45_000 })
    .toEqual(["Teapotsxxx rgb(31, 111, 92) CSS1Compat", "Cups rgb(31, 111, 92) CSS1Compat"]);
  await click(agent, "[role=application]");
  // `waitForSelector` observes the document, so it misses a change inside a shadow root.
  await expect.poll(() => customer.$$("kaiwa-cobrowse >>>> .cobrowse-highlight:not([hidden])")).toHaveLength(1);
});
