// The shared fixture for browser tests. Provides command-line options, a temporary directory, a cluster, a browser and
// helpers for user actions. The cluster and the browser are stopped even if the test fails.

import { execFileSync } from "node:child_process";
import { createHmac } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { text as bodyOf } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { Chrome, end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";

export const { values: options } = parseArgs({
  strict: false,
  options: {
    kaiwa: { type: "string", default: resolve(import.meta.dirname, "../../target/debug/kaiwa") },
    browser: { type: "string", default: "chromium" },
    shots: { type: "string" },
  },
});

export const soon = (what, check) => until(what, 30000, check);
/** Returns the screenshot path for `Tab.look`, or `undefined` without `--shots`. */
export const shot = (name) => options.shots && join(options.shots, name);
/** The `root` argument of `Scene.open` that selects elements inside the widget. */
export const IN_WIDGET = `document.querySelector("kaiwa-widget")?.shadowRoot`;

/**
 * Selects a time zone in which it is about noon, so that the date cannot change during a test. Applies to this process
 * and to browsers started later.
 */
export function makeItNoon() {
  const behind = new Date().getUTCHours() - 12;
  process.env.TZ = `Etc/GMT${behind < 0 ? "" : "+"}${behind}`;
}

/** Returns tenant file TOML for a channel account named `sms` that posts `{ to, text }` to the URL `site`. */
export const textMessagesTo = (site) => `
  [[secret]]
  name = "sms"
  value = "the-gateway-secret"
  [[channel]]
  name = "sms"
  channel = "sms"
  [channel.http]
  secrets = { key = "sms" }
  signature = { header = "?key", algorithm = "secret", secret = "key" }
  receive = { id = "event.id", from = "event.from", text = "event.text" }
  send = { url = "'${site}'", body = "{'to': to, 'text': text}" }
`;

/**
 * Sends an API request and returns the parsed response. Defaults to POST if `body` is set. Throws on an error status.
 */
export async function rest(url, bearer, body, method = body ? "POST" : "GET") {
  const answer = await fetch(url, { method, headers: { authorization: `Bearer ${bearer}`, "content-type": "application/json" }, body: JSON.stringify(body) });
  const said = await answer.text();
  if (!answer.ok) throw new Error(`${method} ${url}: ${said}`);
  return said && JSON.parse(said);
}

const SECRET = "a secret that is long enough for everybody here";

class Scene {
  constructor(name) {
    this.name = name;
    this.folder = mkdtempSync(join(tmpdir(), `kaiwa-${name}-`));
    this.cluster = new Cluster();
    this.ends = [];
    this.tabs = [];
    this.tasks = [];
  }

  /** Registers a cleanup function. Cleanup functions run in reverse order of registration. */
  after(work) {
    this.ends.unshift(work);
  }

  /** Runs a `kaiwa` command with admin credentials and returns its standard output. */
  kaiwa(...words) {
    const { key, url } = this.cluster.admin;
    const env = { ...process.env, KAIWA_ADMIN_KEY: key, KAIWA_ADMIN_URL: url, SECRET };
    return execFileSync(options.kaiwa, words, { env, encoding: "utf8", maxBuffer: 1 << 26 }).trim();
  }

  /** Loads a tenant file, adding the signing key that `token` uses. Returns the tenant ID. */
  load(text) {
    const file = join(this.folder, "tenant.toml");
    writeFileSync(file, `${text}\n[[key]]\nkid = "${this.name}"\nalgorithm = "HS256"\nsecret = "${SECRET}"\n`);
    [this.tenant] = /ten_\w+/.exec(this.kaiwa("tenant", "load", file));
    return this.tenant;
  }

  /** Returns a signed token with no `nbf` claim, so that nodes whose clocks are set back accept it. */
  token(role, sub, more = {}) {
    const claims = { tenant: this.tenant, role, sub, aud: "kaiwa", exp: Math.floor(Date.now() / 1000) + 86400, ...more };
    const said = [{ alg: "HS256", kid: this.name }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${said}.${createHmac("sha256", SECRET).update(said).digest("base64url")}`;
  }

  /** Returns the ID and API URL of the leader of the tenant's shard, and the API URLs of the other nodes. */
  async leader() {
    const admin = (path) => rest(`${this.cluster.admin.url}/v1/admin${path}`, this.cluster.admin.key);
    const [{ shard }, status] = [await admin(`/tenants/${this.tenant}`), await admin("/cluster/status")];
    const { leader: id } = status.shards.find((one) => one.shard === shard);
    return { id, api: status.public_urls[id], others: Object.values(status.public_urls).filter((api) => api !== status.public_urls[id]) };
  }

  /**
   * Starts an HTTP server on a free port and returns its origin. `answers(request, body)` returns the response status,
   * or `undefined` for 200.
   */
  async site(answers) {
    const server = createServer(async (request, answer) => answer.writeHead(answers(request, await bodyOf(request)) ?? 200).end("{}"));
    this.after(() => server.close().closeAllConnections());
    await new Promise((done) => server.listen(0, "127.0.0.1", done));
    return `http://127.0.0.1:${server.address().port}`;
  }

  /** Opens a tab and adds helpers for user actions. `root` is an expression for the node that selectors search. */
  async open(url, root = "document") {
    const tab = await this.chrome.open(url);
    this.tabs.push(tab);
    const $ = (selector) => `${root}?.querySelector(${JSON.stringify(selector)})`;
    const has = (what, expression) => soon(what, () => tab.run(`Boolean(${expression})`).catch(() => false));
    const hits = (selector, text = "") => tab.front().then(() =>
      tab.click(`[...${root}?.querySelectorAll(${JSON.stringify(selector)}) ?? []].find((one) => one.textContent.includes(${JSON.stringify(text)}))`));
    const fills = (selector, text) => hits(selector).then(() => tab.type(text));
    return Object.assign(tab, {
      $, has, hits, fills,
      sees: (text, where = "#page") => has(`"${text}" in ${where}`, `${$(where)}.innerText.includes(${JSON.stringify(text)})`),
      reads: (selector) => has(selector, $(selector)).then(() => tab.run(`${$(selector)}.innerText`)),
      replaces: (selector, text) => hits(selector).then(() => tab.run(`${$(selector)}.select()`)).then(() => tab.type(text)),
      // A `select` opens a native list that synthetic clicks cannot reach. Count the two clicks that a user needs.
      async chooses(selector, text) {
        const option = `[...${$(selector)}.options].find((one) => one.text.startsWith(${JSON.stringify(text)}))`;
        await has(`"${text}" in the options of ${selector}`, option);
        await tab.run(`${option}.selected = true; ${$(selector)}.dispatchEvent(new Event("change"))`);
        tab.clicks += 2;
      },
      writes: (text, field = "#text") => fills(field, text).then(() => tab.press("Enter")),
    });
  }

  /** Runs `does` in a tab, and records its clicks, keyboard inputs and duration in `tasks`. */
  async task(who, tab, what, does) {
    await tab.front();
    [tab.clicks, tab.keys] = [0, 0];
    const began = Date.now();
    await does();
    this.tasks.push({ role: who, task: what, clicks: tab.clicks, typed: tab.keys, seconds: ((Date.now() - began) / 1000).toFixed(1) });
  }
}

/**
 * Runs `story(scene)` and cleans up. `flags` are extra browser arguments. With `demo: false`, no cluster is started,
 * and the test starts its own nodes.
 */
export async function play(name, story, { flags = [], demo = true } = {}) {
  const scene = new Scene(name);
  try {
    scene.after(() => scene.cluster.process && end(scene.cluster.process, 60000));
    if (demo) await scene.cluster.start(options.kaiwa, scene.folder);
    scene.chrome = await Chrome.start(options.browser, flags);
    scene.after(() => scene.chrome.stop());
    await story(scene);
  } catch (error) {
    console.error(`FAILED  ${error.stack}\nlogs are in ${scene.folder}`);
    process.exitCode = 1;
    for (const [at, tab] of scene.tabs.entries()) {
      writeFileSync(join(scene.folder, `tab-${at}.txt`), String(await Promise.race([tab.run("document.body.innerText").catch(String), pause(2000)])));
    }
  } finally {
    for (const work of scene.ends) await work();
    if (!process.exitCode) rmSync(scene.folder, { recursive: true, force: true });
  }
}
