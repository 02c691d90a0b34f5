// Compares the widget of `kaiwa demo` with chat widgets published on npm, by download size and by the time until a
// customer can type.

import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { extname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { Chrome, end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";

const { values: options } = parseArgs({
  options: {
    kaiwa: { type: "string", default: resolve(import.meta.dirname, "../../target/release/kaiwa") },
    browser: { type: "string", default: "chromium" },
    turns: { type: "string", default: "5" },
  },
});

const OTHERS = {
  "deep-chat@2.4.2": `<script type="module" src="/node_modules/deep-chat/dist/deepChat.bundle.js"></script><deep-chat></deep-chat>`,
  "botframework-webchat@4.18.1": `<div id="chat" style="height: 500px"></div><script src="/node_modules/botframework-webchat/dist/webchat.js"></script>
    <script>WebChat.renderWebChat({ directLine: WebChat.createDirectLine({ token: "none" }) }, document.getElementById("chat"));</script>`,
  // This widget shows no input field without its server, so only its size is measured.
  "@rocket.chat/livechat@1.13.3": null,
};
const ROCKET = "/node_modules/@rocket.chat/livechat/build/";
const TYPES = { ".mjs": "text/javascript", ".js": "text/javascript", ".css": "text/css" };

/** A page expression that resolves to the milliseconds until a text input is usable, in any shadow root. */
const READY = `new Promise((done, failed) => {
  setTimeout(() => failed(new Error("no text input appeared within 30 s")), 30000);
  const field = (root) => {
    for (const one of root.querySelectorAll("*")) {
      if (one.matches("textarea, input:not([type]), input[type=text], [contenteditable=true]") && one.checkVisibility() && !one.disabled) return one;
      const inner = one.shadowRoot && field(one.shadowRoot);
      if (inner) return inner;
    }
    return null;
  };
  const look = () => (field(document) ? done(Math.round(performance.now())) : setTimeout(look, 10));
  look();
})`;

const folder = mkdtempSync(join(tmpdir(), "kaiwa-bundles-"));
execFileSync("npm", ["install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", folder, ...Object.keys(OTHERS)], { stdio: "inherit" });
const server = createServer(({ url }, answer) => {
  const page = OTHERS[decodeURIComponent(url.slice(1))];
  const file = join(folder, url.replace("/livechat/build/livechat/", "/livechat/build/"));
  if (!page && !existsSync(file)) return answer.writeHead(404).end();
  const type = page || file.endsWith(".html") ? "text/html" : (TYPES[extname(file)] ?? "application/octet-stream");
  const text = page ? `<!doctype html><meta charset="utf-8"><title>A page</title>${page}` : readFileSync(file);
  return answer.writeHead(200, { "content-type": type, "content-encoding": "gzip" }).end(gzipSync(text, { level: 9 }));
});
await new Promise((done) => server.listen(0, "127.0.0.1", done));

/** Returns the transfer size of `url` in bytes, with gzip enabled. */
const weigh = (url) => new Promise((done, failed) => {
  request(url, { headers: { "accept-encoding": "gzip" } }, (answer) => {
    let bytes = 0;
    answer.on("data", (data) => (bytes += data.length)).on("end", () => done(bytes));
  }).on("error", failed).end();
});

const cluster = new Cluster();
let chrome;
try {
  await cluster.start(options.kaiwa, folder);
  const pages = { kaiwa: `${cluster.page}/shop` };
  for (const [name, page] of Object.entries(OTHERS)) {
    pages[name] = `http://127.0.0.1:${server.address().port}${page ? `/${encodeURIComponent(name)}` : `${ROCKET}index.html`}`;
  }
  const told = Object.fromEntries(Object.keys(pages).map((name) => [name, { took: [], files: [] }]));
  for (let turn = 0; turn < Number(options.turns); turn += 1) {
    for (const [name, url] of Object.entries(pages)) {
      chrome = await Chrome.start(options.browser); // starts with an empty cache
      const tab = await chrome.open("about:blank");
      await tab.attached((ask) => ask("Page.navigate", { url }));
      await until("the page is loaded", 10000, () => tab.run(`location.href !== "about:blank" && document.readyState !== "loading"`).catch(() => false));
      if (name === "kaiwa") await tab.run(`(window.kaiwa ??= []).push(["open"]) && true`);
      told[name].took.push(OTHERS[name] === null ? "–" : await tab.run(READY));
      if (OTHERS[name] === null) await pause(1000);
      told[name].files = await tab.run(`performance.getEntriesByType("resource").map(({ name }) => name)`);
      await chrome.stop();
    }
  }
  console.log("| Widget | Files | Transfer size (kB) | Median time to input (ms) |\n|---|---|---|---|");
  for (const [name, { took, files }] of Object.entries(told)) {
    const own = files.filter((file) => /\.m?js$|\.css$|widget\.js$/.test(new URL(file).pathname) && !new URL(file).pathname.startsWith("/shop/"));
    const bytes = (await Promise.all(own.map(weigh))).reduce((sum, one) => sum + one, 0);
    const middle = took.sort((a, b) => a - b)[Math.floor(took.length / 2)];
    console.log(`| ${name} | ${own.length} | ${(bytes / 1000).toFixed(0)} | ${middle} |`);
  }
} finally {
  await chrome?.stop();
  server.close();
  await end(cluster.process, 60000);
  rmSync(folder, { recursive: true, force: true });
}
