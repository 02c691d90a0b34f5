// Compares the widget with chat widgets from npm, by download size and by the time until a customer can type.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { gzipSync } from "node:zlib";
import type { Request } from "@playwright/test";
import { test } from "../support";
import { shopPage } from "../support/chat";
import { median } from "../support/statistics";

const ROUNDS = 5;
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
  while (!hasInput(document)) await new Promise((done) => setTimeout(done, 10));
  return Math.round(performance.now());
}

test("size and startup time of chat widgets", async ({ workspace, browser, serve, directory }) => {
  test.setTimeout(900_000);
  const packages = [...Object.keys(PAGES), ROCKET_CHAT];
  execFileSync("npm", ["install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", directory, ...packages]);
  // Cached, so that the time to compress a large bundle does not count against it in the median.
  const compressed = new Map<string, Buffer>();
  const site = await serve(({ url = "" }) => {
    if (url === "/kaiwa") return shopPage(workspace);
    const html = PAGES[url.slice(1)];
    if (html) return { body: `<!doctype html><title>Shop</title>${html}` };
    const file = join(directory, url.replace("/livechat/build/livechat/", "/livechat/build/"));
    if (!existsSync(file)) return { status: 404 };
    if (!compressed.has(file)) compressed.set(file, gzipSync(readFileSync(file), { level: 9 }));
    const type = MEDIA_TYPES[extname(file)] ?? "application/octet-stream";
    return { headers: { "content-type": type, "content-encoding": "gzip" }, body: compressed.get(file) };
  });

  const results = ["kaiwa", ...packages].map((name) => ({ name, timesMs: [] as number[], sizes: [] as number[] }));
  for (let round = 0; round < ROUNDS; round++) {
    for (const result of results) {
      // Not the `page` fixture: the cache must be empty, and the other widgets throw errors without their servers.
      const page = await browser.newPage();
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
  console.log("| Widget | Files | Transfer size (kB) | Median time to input (ms) |\n|---|---|---|---|");
  for (const { name, timesMs, sizes } of results) {
    const kilobytes = Math.round(sizes.reduce((sum, size) => sum + size, 0) / 1000);
    console.log(`| ${name} | ${sizes.length} | ${kilobytes} | ${median(timesMs) || "Not measured"} |`);
  }
});
