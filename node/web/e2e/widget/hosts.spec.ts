// The widget on sites that navigate with the real Turbo, htmx and React Router, and with plain links.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Page, WebSocket } from "@playwright/test";
import { build, type Rolldown } from "vite";
import { expect, test } from "../support";
import { CustomerChat } from "../support/chat";

const library = (path: string) => async () => readFileSync(createRequire(import.meta.url).resolve(path), "utf8");

async function reactSite() {
  const rolldownOptions = { input: `${import.meta.dirname}/sites/react-router.js` };
  const result = await build({
    configFile: false,
    logLevel: "error",
    build: { write: false, minify: false, rolldownOptions },
  });
  return (result as Rolldown.RolldownOutput).output[0].code;
}

interface Site {
  script?(): Promise<string>;
  /** Other ways in which the library changes the page, by name. */
  updates?: Record<string, (page: Page) => Promise<unknown>>;
}

/** Runs `code` in the page, and waits for the event that shows that the library took the intended path. */
const until = (event: string, code: string) => (page: Page) =>
  page.evaluate(`new Promise((resolve) => { document.addEventListener("${event}", () => resolve()); ${code} })`);

const SITES: Record<string, Site> = {
  Turbo: {
    script: library("@hotwired/turbo/dist/turbo.es2017-esm.js"),
    updates: {
      "a refresh by morphing": until("turbo:morph", `Turbo.visit(location.href, { action: "replace" })`),
      "an error page": until("turbo:load", `Turbo.visit("/broken")`),
    },
  },
  htmx: {
    script: library("htmx.org/dist/htmx.esm.js"),
    updates: {
      "history without a snapshot": until(
        "htmx:historyCacheMissLoad",
        `sessionStorage.removeItem("htmx-history-cache"); history.back()`,
      ),
    },
  },
  "React Router": { script: reactSite },
  "plain links": {},
};

/** Logs what would count toward the Cumulative Layout Shift of the site. Runs in the page. */
function watchLayout() {
  new PerformanceObserver((list) => {
    const shifts = list.getEntries() as unknown as { value: number; hadRecentInput: boolean }[];
    for (const { value, hadRecentInput } of shifts) if (!hadRecentInput) console.log(`layout shift of ${value}`);
  }).observe({ type: "layout-shift", buffered: true });
}

for (const [name, site] of Object.entries(SITES)) {
  test(`B15: the widget works on a site with ${name}`, async ({ workspace, mia, page, serve }) => {
    const script = (await site.script?.()) ?? "";
    const origin = await serve(({ url }) => {
      if (url === "/site.js") return { headers: { "content-type": "text/javascript" }, body: script };
      const content = `<h1>${url}</h1><p><a href="/mugs">/mugs</a><p><a href="/cart">/cart</a></p>`;
      const body = `<!doctype html><html lang="en"><head><title>Shop</title>
        <meta name="turbo-refresh-method" content="morph"><script type="module" src="/site.js"></script></head>
        <body hx-boost="true">${name === "React Router" ? "" : content}
        <script async src="${workspace.url}/widget.js" data-widget="${workspace.id}/shop"></script></body></html>`;
      return { status: url === "/broken" ? 500 : 200, body };
    });
    const [shifts, sockets]: [string[], WebSocket[]] = [[], []];
    let loads = 0;
    page.on("console", (message) => message.text().startsWith("layout shift") && shifts.push(message.text()));
    page.on("websocket", (socket) => sockets.push(socket));
    page.on("domcontentloaded", () => loads++);
    await page.addInitScript(watchLayout);
    const chat = await CustomerChat.visit(page, origin);
    const widget = page.locator("kaiwa-widget");
    const isAt = (path: string) => expect(page.locator("body > h1")).toHaveText(path);
    const follow = (path: string) =>
      page
        .getByRole("link", { name: path })
        .click()
        .then(() => isAt(path));

    await isAt("/");
    await chat.launcher.click();
    expect(shifts).toEqual([]);
    await chat.start("How do I order?");
    const id = await mia.accept();
    const isPresent = (customer_present: boolean) =>
      expect.poll(() => mia.conversation(id)).toMatchObject({ customer_present });
    for (let step = 1; step <= 8; step++) await mia.send(id, `Step ${step}\nFirst this.\nThen that.\nThen go on.`);
    await chat.shows("Step 8");
    await chat.input.fill("A draft");
    const marker = chat.transcript.getByText("Step 2");
    await marker.evaluate((element) => element.scrollIntoView({ block: "center" }));
    const place = async () => (await marker.boundingBox())?.y ?? Number.NaN;
    const before = await place();

    const navigations = {
      "a link": () => follow("/mugs"),
      "another link": () => follow("/cart"),
      "the back button": () => page.goBack().then(() => isAt("/mugs")),
      "a link to a cached page": () => follow("/cart"),
      ...site.updates,
    };
    for (const [how, navigate] of Object.entries<(page: Page) => Promise<unknown>>(navigations)) {
      await test.step(`the chat is unchanged after ${how}`, async () => {
        await navigate(page);
        await mia.send(id, `After ${how}.`);
        await expect(chat.transcript.getByText(`After ${how}.`)).toBeVisible();
        await expect(widget).toHaveCount(1);
        await expect(chat.input).toHaveValue("A draft");
        await expect.poll(place).toBeCloseTo(before, -1);
        expect(sockets, "one connection per document").toHaveLength(loads);
      });
    }
    expect(loads).toBe(site.script ? 1 : 5);
    await chat.input.press("Enter");
    await expect.poll(() => mia.messages(id)).toContain("A draft");

    await test.step("the page's API", async () => {
      await chat.command("hide");
      await expect(chat.launcher).toBeHidden();
      await isPresent(false);
      await chat.command("show");
      await isPresent(true);
      await page
        .locator("body > h1")
        .evaluate((heading) => heading.insertAdjacentHTML("afterend", '<a href="#kaiwa">Ask us</a>'));
      await page.getByRole("link", { name: "Ask us" }).click();
      await expect(chat.input).toBeVisible();
      await chat.command("language", "ja");
      await expect(widget).toHaveAttribute("lang", "ja");
      await chat.command("language");
      await expect(widget).toHaveAttribute("lang", "en");

      const identify = () => chat.command("identify", workspace.token("customer", "ann", { origin }));
      await identify();
      await expect.poll(() => mia.conversation(id)).toMatchObject({ customer: "ann" });
      await follow("/mugs");
      await identify();
      await chat.shows("How do I order?");
      await chat.input.fill("Private");
      await chat.command("signOut");
      await isPresent(false);
      await follow("/cart");
      await chat.launcher.click();
      await chat.openForm();
      await expect(chat.firstMessage).toHaveValue("");
      await expect(page.getByText("A draft")).toHaveCount(0);

      await identify();
      await isPresent(true);
      await chat.command("destroy");
      await expect(widget).toHaveCount(0);
      await isPresent(false);
    });
  });
}
