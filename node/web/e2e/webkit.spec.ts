// Playwright needs its own patched WebKit, so this test drives the distribution's WebKitGTK through WebDriver.

import { mkdirSync, writeFileSync } from "node:fs";
import { test as base, expect, freePort, waitFor } from "./support";
import { shopPage } from "./support/chat";

const ENTER = "\uE007";
const ROOT = `document.querySelector("kaiwa-widget")?.shadowRoot`;

/** Sends a command of the W3C WebDriver protocol to the session, and returns its value. */
type Driver = (path: string, body?: object) => Promise<unknown>;

const test = base.extend<{ webkit: Driver }>({
  webkit: async ({ launch, directory }, use) => {
    const display = await launch("Xvfb", ["-displayfd", "1", "-screen", "0", "1280x960x24"]).printed(/^(\d+)\n/m);
    const port = await freePort();
    launch("WebKitWebDriver", [`--port=${port}`], {
      DISPLAY: `:${display}`,
      HOME: directory,
      WEBKIT_DISABLE_COMPOSITING_MODE: "1",
    });
    const call = async (path: string, body?: object, method = body ? "POST" : "GET") => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, body: JSON.stringify(body) });
      const { value } = await response.json();
      if (!response.ok) throw new Error(`${path}: ${JSON.stringify(value)}`);
      return value;
    };
    await waitFor("WebKitWebDriver", () => call("/status").catch(() => undefined));
    const session = `/session/${(await call("/session", { capabilities: {} })).sessionId}`;
    await use((path, body) => call(session + path, body));
    await call(session, undefined, "DELETE");
  },
});

test("in WebKit, a customer chats across pages and in a right-to-left language", async ({
  workspace,
  mia,
  serve,
  webkit,
}) => {
  test.slow();
  const evaluate = (code: string) => webkit("/execute/sync", { script: `return ${code}`, args: [] });
  const poll = (selector: string, property: string) =>
    expect.poll(() => evaluate(`${ROOT}?.querySelector("${selector}")?.${property} ?? ""`));
  const element = async (selector: string) => {
    await poll(selector, "offsetWidth").toBeTruthy();
    return `/element/${Object.values((await evaluate(`${ROOT}.querySelector("${selector}")`)) as object)[0]}`;
  };
  const type = async (selector: string, text: string) => webkit(`${await element(selector)}/value`, { text });

  const origin = await serve(() => shopPage(workspace));
  await webkit("/url", { url: origin });
  await webkit(`${await element("#bubble")}/click`, {});
  await webkit(`${await element("#new-chat")}/click`, {});
  await type("#start-text", `Any blue mugs?${ENTER}`);
  const id = await mia.accept();
  await mia.send(id, "Yes, **two**: https://mugs.example/blue", "text/markdown");
  await poll("#entries .bubble strong", "textContent").toBe("two");
  await type("#text", "Great");

  await webkit("/url", { url: `${origin}/blue` });
  await poll("#entries a", "href").toBe("https://mugs.example/blue");
  await type("#text", `, thanks${ENTER}`);
  await expect.poll(() => mia.messages(id)).toContain("Great, thanks");
  expect(await evaluate(`getComputedStyle(${ROOT}.querySelector("#panel")).position`), "the styles apply").toBe(
    "fixed",
  );

  await evaluate(`kaiwa.push(["language", "ar"])`);
  await poll("#text", "placeholder").toMatch(/\p{Script=Arabic}/u);
  const shots = process.env.KAIWA_SHOTS;
  if (shots) {
    mkdirSync(shots, { recursive: true });
    writeFileSync(`${shots}/webkit.png`, String(await webkit("/screenshot")), "base64");
  }
});
