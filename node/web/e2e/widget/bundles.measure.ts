// Compares the widget with chat widgets from npm, by download size and by the time until a customer can type.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename, extname, join } from "node:path";
import { gzipSync } from "node:zlib";
import type { Request } from "@playwright/test";
import { test } from "../support";
import type { Reply } from "../support/network";
import { median } from "../support/statistics";

const ROUNDS = 9;
/** Directories with builds of the widget, separated by commas. If set, they are compared instead. */
const BUILDS = process.env.KAIWA_WIDGET_BUILDS?.split(",");
const NETWORKS = {
  Loopback: { latency: 0, downloadThroughput: -1, uploadThroughput: -1 },
  "150 ms, 1.6 Mbit/s": { latency: 150, downloadThroughput: 200_000, uploadThroughput: 94_000 },
};
const PAGES: Record<string, string> = {
  "deep-chat@2.4.2": `<script type="module" src="/node_modules/deep-chat/dist/deepChat.bundle.js"></script>
    <deep-chat></deep-chat>`,
  "botframework-webchat@4.18.1": `<div id="chat" style="height: 500px"></div>
    <script src="/node_modules/botframework-webchat/dist/webchat.js"></script>
    <script>WebChat.renderWebChat({ directLine: WebChat.createDirectLine({ token: "none" }) }, chat);</script>`,
};
/** This widget shows no input without its server, so only its size is measured. */
const ROCKET_CHAT = "@rocket.chat/livechat@1.13.3";
const MEDIA_TYPES: Record<string, string> = { ".js": "text/javascript", ".css": "text/css", ".html": "text/html" };

/** Resolves to the milliseconds from navigation until a text input is usable, in any shadow root. Runs in the page. */
async function timeToInput() {
  const input = ":is(textarea, input:not([type]), input[type=text], [contenteditable=true]):not(:disabled)";
  const hasInput = (root: ParentNode): boolean =>
    [...root.querySelectorAll("*")].some(
      (child) => (child.matches(input) && child.checkVisibility()) || (child.shadowRoot && hasInput(child.shadowRoot)),
    );
  while (!hasInput(document)) {
    // kaiwa's input is one click from its home screen.
    document.querySelector("kaiwa-widget")?.shadowRoot?.querySelector<HTMLElement>("#new-chat")?.click();
    await new Promise((done) => setTimeout(done, 10));
  }
  return Math.round(performance.now());
}

// Cached, so that the time to compress a large bundle does not count against it in the median.
const compressed = new Map<string, Buffer>();

function fileReply(file: string): Reply {
  if (!existsSync(file)) return { status: 404 };
  if (!compressed.has(file)) compressed.set(file, gzipSync(readFileSync(file), { level: 9 }));
  const type = MEDIA_TYPES[extname(file)] ?? "application/octet-stream";
  return {
    headers: { "content-type": type, "content-encoding": "gzip", "access-control-allow-origin": "*" },
    body: compressed.get(file),
  };
}

test("size and startup time of chat widgets", async ({ workspace, browser, serve, directory }) => {
  test.setTimeout(900_000);
  const embed = (from: string) =>
    `<h1>Shop</h1><script async src="${from}/widget.js" data-widget="${workspace.id}/shop"></script>`;
  const pages: Record<string, string> = BUILDS ? {} : { kaiwa: embed(workspace.url), ...PAGES, [ROCKET_CHAT]: "" };
  for (const build of BUILDS ?? []) {
    const proxy = await serve(async ({ url = "", method, headers }, body) => {
      if (!url.startsWith("/v1/")) return fileReply(join(build, url));
      if (!url.startsWith("/v1/widgets/")) return { status: 404 };
      const response = await fetch(workspace.url + url, {
        method,
        headers: headers as HeadersInit,
        body: body || undefined,
      });
      const cors = [...response.headers].filter(([name]) => name.startsWith("access-control-"));
      return { status: response.status, headers: Object.fromEntries(cors), body: await response.text() };
    });
    pages[basename(build)] = embed(proxy);
  }
  const install = ["install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", directory];
  if (!BUILDS) execFileSync("npm", [...install, ...Object.keys(PAGES), ROCKET_CHAT]);
  const site = await serve(({ url = "" }) => {
    const html = pages[url.slice(1)];
    if (html) return { body: `<!doctype html><title>Shop</title>${html}` };
    return fileReply(join(directory, url.replace("/livechat/build/livechat/", "/livechat/build/")));
  });

  console.log(
    "| Network | Widget | Files | Transfer size (kB) | Time to input (ms): median, range |\n|---|---|---|---|---|",
  );
  for (const [network, conditions] of Object.entries(NETWORKS)) {
    const results = Object.keys(pages).map((name) => ({ name, timesMs: [] as number[], sizes: [] as number[] }));
    for (let round = 0; round < ROUNDS; round++) {
      for (const result of results) {
        // Not the `page` fixture: the cache must be empty, and the other widgets throw errors without their servers.
        const page = await browser.newPage();
        const devtools = await page.context().newCDPSession(page);
        await devtools.send("Network.enable");
        await devtools.send("Network.emulateNetworkConditions", { offline: false, ...conditions });
        const requests: Request[] = [];
        page.on("requestfinished", (request) => requests.push(request));
        await page.addInitScript(`window.kaiwa = [["open"]]`);
        if (result.name === ROCKET_CHAT) {
          await page.goto(`${site}/node_modules/@rocket.chat/livechat/build/index.html`, { waitUntil: "networkidle" });
        } else {
          await page.goto(`${site}/${result.name}`, { waitUntil: "commit" });
          result.timesMs.push(await page.evaluate(timeToInput));
        }
        const code = requests.filter((request) => /\.(m?js|css)$/.test(new URL(request.url()).pathname));
        result.sizes = await Promise.all(code.map(async (request) => (await request.sizes()).responseBodySize));
        await page.close();
      }
    }
    for (const { name, timesMs, sizes } of results) {
      const kilobytes = (sizes.reduce((sum, size) => sum + size, 0) / 1000).toFixed(1);
      const time = timesMs.length && `${median(timesMs)}, ${Math.min(...timesMs)}–${Math.max(...timesMs)}`;
      console.log(`| ${network} | ${name} | ${sizes.length} | ${kilobytes} | ${time || "Not measured"} |`);
    }
  }
});
