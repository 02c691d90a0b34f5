import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import type { Page } from "@playwright/test";
import { test as base, checkScreen, expect } from "./support";
import { agentControls } from "./support/agent";
import { CustomerChat } from "./support/chat";
import { cobrowsing, recordTraffic, strictSite } from "./support/cobrowse";

interface VisitOptions {
  /** The widget's `cobrowse` table, in TOML. */
  settings?: string;
  /** Prepares the customer's page and the agent's before they load. */
  prepare?: (page: Page, role: "customer" | "agent") => Promise<unknown>;
}
type Visit = ReturnType<typeof cobrowsing> & {
  id: string;
  site: Page;
  page: Page;
  chat: CustomerChat;
  traffic: ReturnType<typeof recordTraffic>;
};

const test = base.extend<{ visit: (files: Record<string, string>, options?: VisitOptions) => Promise<Visit> }>({
  /** Starts a chat between Mia and a visitor of a site with `files`, and minimizes the widget. */
  visit: ({ workspace, mia, open, newPage, serve }, use) =>
    use(async (files, { settings = '{ allow = ["main"], block = [".blocked"] }', prepare } = {}) => {
      const node = await workspace.leader();
      const origin = await serve(strictSite(workspace, files, node.url));
      await workspace.load(`widget = [{ name = "shop", origins = ["${origin}"], cobrowse = ${settings} }]`);
      const [site, page] = [await newPage({ viewport: { width: 1100, height: 800 } }), await newPage()];
      await prepare?.(site, "customer");
      await prepare?.(page, "agent");
      const traffic = recordTraffic(site);
      await mia.goOnline();
      const chat = await CustomerChat.visit(site, origin);
      await chat.launcher.click();
      await chat.start("Where do I change my address?");
      const id = await mia.accept();
      await chat.launcher.click();
      await open(mia, `/conversations/${(await mia.conversation(id)).number}`, { page, node });
      return { id, site, page, chat, traffic, ...cobrowsing(page, site) };
    }),
});

// The first action also waits for the application to load.
test.use({ actionTimeout: 45_000 });

const SIMPLE = { "/": '<main><h1>Teapots</h1><a href="/next">Next</a></main>', "/next": "<main><h1>Cups</h1></main>" };
const setHeading = (site: Page, text: string) =>
  site
    .locator("main h1")
    .first()
    .evaluate((heading, content) => heading.replaceChildren(content), text);

test("the agent sees and points at shadow DOM, a popover, a frame and Japanese text under a strict policy", async ({
  visit,
}) => {
  const { site, page, copy, ...ui } = await visit({
    "/": `<main><h1>お届け先の確認</h1><p data-size="large">Delivery</p><img id="product" alt="Teapot" src="/teapot.svg">
      <shadow-box><button id="gift">ギフト包装</button></shadow-box>
      <button id="help" popovertarget="tip">Help</button><div id="tip" popover>送料は無料です</div>
      <button id="edit" commandfor="modal" command="show-modal">Edit</button><dialog id="modal"><button>Save</button></dialog>
      <iframe title="Coupon" src="/frame"></iframe><p class="blocked">Card</p><video></video></main>
      <p id="address">東京都千代田区千代田一丁目一番一号、山田太郎様のご自宅 <button id="change">変更</button> <button>削除</button></p>
      <img id="portrait" alt="You" src="/portrait.svg"><p><button id="far">Pay</button>`,
    "/frame": '<button id="coupon">クーポン</button>',
  });
  await ui.start();
  await expect(copy.locator("h1")).toHaveText("お届け先の確認");
  await expect(copy.locator("h1")).toHaveCSS("color", "rgb(31, 111, 92)");
  await expect(copy.getByText("Delivery")).toHaveCSS("font-size", "30px");
  await expect(copy.locator("#gift")).toHaveCSS("color", "rgb(0, 0, 200)");
  await expect(copy.locator("#product")).toHaveJSProperty("naturalWidth", 90);

  await test.step("masking keeps the layout", async () => {
    await expect(copy.locator("#change")).toHaveText("＊＊");
    await site.locator(".blocked").evaluate(({ style }) => style.setProperty("height", "60px"));
    const bounds = (element: Element) =>
      Object.values<number>(element.getBoundingClientRect().toJSON()).map(Math.round);
    for (const id of ["#change", "#portrait"]) {
      await expect.poll(() => copy.locator(id).evaluate(bounds)).toEqual(await site.locator(id).evaluate(bounds));
    }
  });

  await test.step("a highlight finds the same element, even if the layouts differ", async () => {
    await copy.locator("#address").evaluate(({ style }) => style.setProperty("margin-left", "60px"));
    await ui.highlight(copy.locator("#change"), site.locator("#change"));
    await ui.highlight(
      copy.frameLocator("iframe").getByText("クーポン"),
      site.frameLocator("iframe").locator("#coupon"),
    );
    await ui.highlight(copy.locator("#gift"), site.locator("#gift"));
    await expect(site.locator(".cobrowse-pointer")).toBeVisible();
    await checkScreen(site, "cobrowse-customer");
    for (const key of ["ArrowUp", "Enter"]) await page.keyboard.press(key);
    await ui.expectHighlighted(site.locator("#far"));
    await expect(site.locator("#far")).toBeInViewport({ ratio: 0.9 });
  });

  await test.step("a popover opens, survives a new snapshot and closes", async () => {
    await site.locator("#help").click();
    await expect(copy.locator("#tip")).toBeVisible();
    await ui.viewer.getByRole("button", { name: "Minimize" }).click();
    await ui.viewer.getByRole("button", { name: "Show page" }).click();
    await ui.highlight(copy.locator("#tip"), site.locator("#tip"));
    await checkScreen(page, "cobrowse-agent");
    await site.keyboard.press("Escape");
    await expect(copy.locator("#tip")).toBeHidden();
  });

  await test.step("a modal dialog takes neither the agent's focus nor the customer's Stop button", async () => {
    await agentControls(page).editor.click();
    await site.locator("#edit").click();
    await expect(copy.locator("#modal")).toBeVisible();
    await page.keyboard.type("Now save");
    await expect(agentControls(page).editor).toHaveText("Now save");
    await ui.indicator.getByRole("button").click();
    await ui.expectEnded();
  });
  await expect(agentControls(page).transcript).toContainText(/started with the customer’s consent.*ended after \d/);
});

/** Repeats every input in text, attributes, styles and URLs of an allowed element. Runs in the page. */
function echoInput() {
  const sheet = new CSSStyleSheet();
  document.adoptedStyleSheets = [sheet];
  function echo(event: Event) {
    const field = event.composedPath()[0] as HTMLInputElement;
    const value = field.files?.[0]?.name ?? field.value ?? field.textContent;
    const url = `/preview.svg?text=${encodeURIComponent(value)}`;
    const link = Object.assign(document.createElement("a"), { href: url, textContent: `Echo ${value.toUpperCase()}` });
    for (const name of ["title", "class", "id", "data-value", "aria-label", "lang"]) link.setAttribute(name, value);
    link.append(Object.assign(new Image(1, 1), { src: url, alt: value }), new Comment(value));
    const echoes = document.getElementById("echoes");
    echoes?.append(link);
    echoes?.style.setProperty("--typed", value);
    echoes?.style.setProperty("background-image", `url("${url}")`);
    sheet.insertRule(`.preview::after { content: "${value}" }`);
    for (const input of [field, document.querySelector("[type=hidden]")]) input?.setAttribute("value", value);
    document.title = value;
    history.replaceState(null, "", `/${value}#${value}`);
  }
  for (const view of [window, frames[0]]) view?.document.addEventListener("input", echo);
}

test("typed text never leaves the browser, even if an allowed part of the page repeats it", async ({ visit }) => {
  test.slow();
  // The markers share no fragment, so that masking one cannot hide a leak of another.
  const typed = {
    text: "aardvark",
    password: "bandicoot",
    email: "capybara",
    number: "9182736450",
    area: "dormouse",
    editable: "echidna",
    classed: "flamingo",
    shadow: "gazelle",
    blocked: "hedgehog",
    japanese: "麒麟",
  };
  const others = ["iguana", "jackal", "kangaroo", "lemming", "meerkat", "narwhal", "ocelot", "pangolin"];
  const { site, copy, traffic, chat, ...ui } = await visit(
    {
      "/": `<main><h1>Checkout</h1><input id="early"><input id="text"><input id="password" type="password">
        <input id="email" type="email"><input id="number" type="number"><textarea id="area"></textarea>
        <div id="editable" contenteditable></div><p class="rr-mask"><input id="classed"></p><input id="japanese">
        <shadow-box><input id="shadow"></shadow-box><p class="blocked">narwhal<input id="blocked"></p>
        <input id="file" type="file"><input type="hidden" value="lemming"><iframe src="/frame"></iframe>
        <select><option>-<option value="meerkat">meerkat</select><a href="/next" data-user="pangolin">Next</a><p id="echoes"></p></main>`,
      "/frame": "<input>",
      "/next": `<main><h1>Thanks</h1>${Object.values(typed).join(" ")} iguana jackal</main>`,
    },
    { settings: '{ allow = ["body"], block = [".blocked"] }' },
  );
  await site.evaluate(echoInput);
  await site.locator("#early").fill("iguana");
  await ui.start();
  for (const [id, marker] of Object.entries(typed)) await site.locator(`body #${id}`).pressSequentially(marker);
  await site.frameLocator("iframe").locator("input").fill("jackal");
  await site
    .locator("body #file")
    .setInputFiles({ name: "kangaroo.txt", mimeType: "text/plain", buffer: Buffer.from("") });
  await site
    .locator("body select")
    .evaluate((select: HTMLSelectElement) => Object.assign(select, { selectedIndex: 1 }));
  await chat.launcher.click();
  await site.locator("kaiwa-widget #text").fill("ocelot");
  await chat.launcher.click();
  await setHeading(site, "Filled");
  await expect(copy.locator("h1")).toHaveText("Filled");
  await expect(copy.locator("#echoes")).toContainText("Echo xxxxxxxx");
  for (const id of ["#early", "#password", "#number", "#area", "#shadow"])
    await expect(copy.locator(id)).toHaveValue("••••••");

  await ui.viewer.getByRole("button", { name: "Refresh the view" }).click();
  await expect.poll(() => traffic.batches().filter((batch) => batch.includes("Filled"))).toHaveLength(2);
  await site.getByRole("link", { name: "Next" }).click();
  await expect(copy.locator("h1")).toHaveText("Thanks");

  const sent = [...traffic.batches(), ...traffic.frames.filter((frame) => !frame.includes("chunk"))]
    .join()
    .toLowerCase();
  const beginnings = [...Object.values(typed), ...others].map((marker) => marker.slice(0, /\d/.test(marker) ? 8 : 5));
  const forms = beginnings.flatMap((text) => [text, encodeURIComponent(text).toLowerCase()]);
  expect(forms.flatMap((text) => sent.match(new RegExp(`${text}.{0,60}`)) ?? [])).toEqual([]);
});

test("without an allow-list only the layout is shared, also after changes in shadow DOM", async ({ visit }) => {
  const { site, copy, traffic, ...ui } = await visit(
    {
      "/": `<main><h1 title="quokka" data-name="quokka">quokka</h1><img alt="quokka" src="/quokka.svg"><a href="/quokka">-</a>
        <shadow-box><p id="inner">quokka</p></shadow-box><input type="checkbox" value="quokka"><iframe src="/frame?quokka"></iframe>
        <p role="checkbox" class="checked" data-state="checked"><i class="checked"></i></p>
        <svg><path d="M1 2L77 88"/><text>quokka</text></svg><script type="application/json">"quokka"</script></main>`,
      "/frame": "<p>quokka</p>",
    },
    { settings: "{}" },
  );
  await ui.start();
  await site.locator("body input").check();
  await site.locator("#inner").evaluate((element) => {
    (element.firstChild as Text).data = "a quokka";
    element.append(" quokkas");
    element.style.backgroundImage = "url(/quokka.svg)";
    history.pushState(null, "", "/quokka");
  });
  await expect(copy.locator("#inner")).toHaveText("x xxxxxx xxxxxxx");
  await expect(copy.frameLocator("iframe").locator("p")).toHaveText("xxxxxx");
  expect(traffic.batches().join()).not.toMatch(/quokka|L77 88|checked|"pointer"/i);
});

test("nothing is shared without consent, and consent ends with the session", async ({ visit, mia }) => {
  const { site, page, traffic, id, ...ui } = await visit(SIMPLE);
  const hasRecorder = () =>
    site.evaluate(() => performance.getEntries().some(({ name }) => name.includes("recording")));
  await ui.request();
  await expect(ui.allow).toBeVisible();
  await checkScreen(site, "cobrowse-consent");
  await site.getByRole("button", { name: "Decline" }).click();
  await expect(page.getByText("The customer did not allow co-browsing.")).toBeVisible();
  expect([traffic.batches(), await hasRecorder()]).toEqual([[], false]);

  await ui.start();
  expect(await hasRecorder()).toBe(true);
  await expect(ui.indicator).toBeVisible();
  await ui.viewer.getByRole("button", { name: "End" }).click();
  await ui.expectEnded();
  const shared = traffic.batches();
  await setHeading(site, "Private");
  await ui.request();
  await expect(ui.allow).toBeVisible();
  expect(traffic.batches()).toEqual(shared);
  expect(JSON.stringify(await mia.entries(id))).not.toContain("Teapots");
});

for (const event of ["transfer", "close", "signOut", "hide"]) {
  test(`the customer's browser ends co-browsing on ${event}`, async ({ visit, mia, ken, sue }) => {
    // The agent's own `end` is dropped, because the customer must not depend on it.
    const prepare = async (page: Page, role: string) =>
      role === "agent" &&
      page.routeWebSocket(/\/v1\/ws/, (socket) => {
        const server = socket.connectToServer();
        socket.onMessage((frame) => frame.includes('\\"end\\"') || server.send(frame));
      });
    const { id, chat, ...ui } = await visit(SIMPLE, { prepare });
    await ui.start();
    await ken.goOnline();
    if (event === "transfer") await sue.update(id, { assignee: await ken.id() });
    else if (event === "close") await mia.close(id);
    else await chat.command(event);
    await ui.expectEnded();
  });
}

for (const navigation of ["plain links", "Turbo"]) {
  test(`co-browsing resumes after navigation with ${navigation}, in the same tab only`, async ({ visit }) => {
    const turbo = readFileSync("node_modules/@hotwired/turbo/dist/turbo.es2017-esm.js", "utf8");
    const { site, copy, ...ui } = await visit({ ...SIMPLE, "/site.js": navigation === "Turbo" ? turbo : "" });
    await ui.start();
    const [other] = await Promise.all([site.waitForEvent("popup"), site.evaluate(() => void window.open("/"))]);
    await new CustomerChat(other).loaded();
    const loadedAt = await site.evaluate(() => performance.timeOrigin);
    await site.getByRole("link", { name: "Next" }).click();
    await expect(copy.locator("h1")).toHaveText("Cups");
    expect((await site.evaluate(() => performance.timeOrigin)) === loadedAt).toBe(navigation === "Turbo");
    await ui.highlight(copy.locator("h1"), site.locator("body h1"));
    await site.goBack();
    await expect(copy.locator("h1")).toHaveText("Teapots");
    await expect(ui.indicator).toBeVisible();
    await expect(other.locator("kaiwa-cobrowse")).toHaveCount(0);
  });
}

test("an invalid selector shares nothing", async ({ visit }) => {
  const { page, traffic, ...ui } = await visit(SIMPLE, { settings: '{ allow = ["body"], block = [":is(p", "h1"] }' });
  await ui.request();
  await ui.allow.click();
  await expect(page.getByText("The customer’s page could not be shared.")).toBeVisible();
  expect(traffic.batches()).toEqual([]);
});

test("a forged stream runs no script and reaches no other site", async ({ visit, serve, pageErrors }) => {
  const requests: unknown[] = [];
  const other = await serve(({ url }) => void requests.push(url));
  let id = 1;
  const element = (tagName: string, attributes = {}, ...childNodes: object[]) => ({
    type: 2,
    id: ++id,
    tagName,
    attributes,
    childNodes,
  });
  const script = "top.document.title = 'changed'";
  const body = element(
    "body",
    {},
    element("SCRIPT", {}, { type: 3, id: ++id, textContent: script }),
    element("img", { src: `${other}/image`, onerror: script }),
    element("iframe", { src: `${other}/frame` }),
    element("iframe", { src: `javascript:${script}` }),
    element("meta", { "http-equiv": "refresh", content: `0;url=${other}/refresh` }),
    element("link", { rel: "stylesheet", href: `${other}/sheet` }),
    element("link", { rel: "preconnect", href: other }),
  );
  const node = { type: 0, id: 1, childNodes: [element("html", {}, element("head"), body)] };
  let batch: unknown = [
    { type: 4, data: { width: 800, height: 600 } },
    { type: 2, data: { node, initialOffset: {} } },
  ];
  const prepare = async (page: Page, role: string) =>
    role === "customer" &&
    page.routeWebSocket(/\/v1\/ws/, (socket) => {
      const server = socket.connectToServer();
      const text = () => gzipSync(JSON.stringify(batch)).toString("base64");
      socket.onMessage((frame) => server.send(String(frame).replace(/H4sI[\w+/=]+/, text)));
    });
  const { page, copy, ...ui } = await visit(SIMPLE, { prepare });
  await ui.start();
  await expect(copy.locator("img")).toHaveJSProperty("complete", true);
  await expect(copy.locator("script, meta, [onerror], [rel=preconnect]")).toHaveCount(0);

  batch = "not a list of events";
  await ui.viewer.getByRole("button", { name: "Refresh the view" }).click();
  await expect(page.getByText("The customer’s page could not be shared.")).toBeVisible();
  await expect(page).not.toHaveTitle("changed");
  expect(requests).toEqual([]);
  expect(pageErrors.splice(0).filter((error) => !error.startsWith("CSP violation"))).toEqual([]);
});

test.describe("on three nodes", () => {
  test.use({ nodes: 3 });
  for (const transport of ["WebSocket", "the HTTP fallback"]) {
    test(`over ${transport}, a large page does not delay the chat and survives a failover`, async ({
      visit,
      workspace,
    }) => {
      test.slow();
      const prepare = async (page: Page) =>
        transport !== "WebSocket" && page.routeWebSocket(/\/v1\/ws/, (socket) => socket.close());
      const { site, page, copy, chat, ...ui } = await visit(
        { "/": "<main><h1>Teapots</h1><pre hidden></pre></main>" },
        { prepare },
      );
      await ui.start();
      await chat.launcher.click();
      // This does not compress, and takes about fifteen seconds to send.
      const filler = randomBytes(1_000_000).toString("base64");
      await site.locator("body pre").evaluate((element, text) => element.append(text), filler);
      const received = () => copy.locator("pre").evaluate(({ textContent }) => textContent?.length);
      await chat.send("Can you see it?");
      await expect(agentControls(page).transcript).toContainText("Can you see it?");
      expect(await received()).toBe(0);

      await (await workspace.leader()).kill();
      await setHeading(site, "Kettles");
      await expect(copy.locator("h1")).toHaveText("Kettles", { timeout: 90_000 });
      expect(await received()).toBe(filler.length);
      await ui.highlight(copy.locator("h1"), site.locator("body h1"));
    });
  }
});

test("an administrator turns co-browsing on", async ({ ada, open }) => {
  const page = await open(ada, "/settings/widgets/edit?name=shop", { account: true });
  await page.getByText("Let agents ask to co-browse").click();
  const save = page.getByRole("button", { name: /^Save/ });
  await page.getByLabel("Visible areas").fill("header\nmain[");
  await save.click();
  await expect(page.getByText("“main[” is not a CSS selector.").first()).toBeVisible();
  await checkScreen(page, "cobrowse-settings");
  await page.getByLabel("Visible areas").fill("header\nmain");
  await save.click();
  await expect
    .poll(async () => JSON.stringify(await ada.get("/v1/resources/widget")))
    .toContain('"cobrowse":{"allow":["header","main"]}');
});

test("attribute changes reveal neither a password's length nor a masked choice", async ({ visit }) => {
  const { site, copy, traffic, ...ui } = await visit({
    "/": '<main><h1>Sign in</h1></main><input id="password" type="password"><input id="choice" type="radio">',
  });
  await ui.start();
  const password = site.locator("#password");
  // React does this for a controlled input.
  await password.evaluate((input: HTMLInputElement) =>
    input.addEventListener("input", () => input.setAttribute("value", input.value)),
  );
  await password.pressSequentially("zq8wk3vy");
  await site.locator("#choice").evaluate((input) => input.setAttribute("checked", ""));
  await setHeading(site, "Done");
  await expect(copy.locator("h1")).toHaveText("Done");
  const changes = traffic
    .batches()
    .flatMap((batch) => JSON.parse(batch))
    .flatMap(({ data }) => data.attributes ?? []);
  expect(changes.map(({ attributes }) => attributes)).toEqual([{ value: "••••••" }]);
});

test("typed text stays masked when the page splits it across elements", async ({ visit }) => {
  const { site, copy, traffic, ...ui } = await visit({
    "/": '<main><h1>Pay</h1><input id="card"><input id="holder"><div id="digits"></div><p id="match"></p></main>',
    "/site.js": `card.oninput = () => { digits.innerHTML = card.value.replace(/./g, "<div>$&</div> "); };
      holder.oninput = () => { match.innerHTML = holder.value.replace(/.{4}/, "Hello <b>$&</b>"); };`,
  });
  await ui.start();
  await site.locator("#card").pressSequentially("40001239");
  await site.locator("#holder").fill("Wilhelmina");
  await expect(copy.locator("#match")).toHaveText("Hello xxxxxxxxxx");
  await expect(copy.locator("#digits")).toHaveText("x x x x x x x x");
  // The first keystroke is a single digit, which is not recognized.
  expect(
    traffic
      .batches()
      .join()
      .match(/(?<="textContent":")\d/g),
  ).toEqual(["4"]);
});
