// What every script here begins and ends with: its options, a folder, a cluster and a browser that are stopped whatever happens; and tabs with
// what people do in them.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";

export const { values: options } = parseArgs({
  strict: false,
  options: {
    kaiwa: { type: "string", default: resolve(import.meta.dirname, "../../target/debug/kaiwa") },
    browser: { type: "string", default: "/usr/bin/chromium" },
    shots: { type: "string" },
  },
});

export const soon = (what, check) => until(what, 30000, check);
/** For `Tab.look`. */
export const shot = (name) => options.shots && join(options.shots, name);
/** For `Scene.open`: where the elements of a widget are. */
export const IN_WIDGET = `document.querySelector("kaiwa-widget")?.shadowRoot`;

const SECRET = "a secret that is long enough for everybody here";

class Scene {
  constructor(name) {
    this.name = name;
    this.folder = mkdtempSync(join(tmpdir(), `kaiwa-${name}-`));
    this.cluster = new Cluster();
    this.ends = [];
    this.tasks = [];
  }

  /** To be done at the end, before what was named earlier. */
  after(work) {
    this.ends.unshift(work);
  }

  /** What a command prints. */
  kaiwa(...words) {
    const { key, url } = this.cluster.admin;
    const env = { ...process.env, KAIWA_ADMIN_KEY: key, KAIWA_ADMIN_URL: url, SECRET };
    return execFileSync(options.kaiwa, words, { env, encoding: "utf8", maxBuffer: 1 << 26 }).trim();
  }

  /** Loads a tenant's file, with a key for `token`; gives the tenant's id. */
  load(text) {
    const file = join(this.folder, "tenant.toml");
    writeFileSync(file, `${text}\n[[key]]\nkid = "${this.name}"\nalgorithm = "HS256"\nsecret = "${SECRET}"\n`);
    [this.tenant] = /ten_\w+/.exec(this.kaiwa("tenant", "load", file));
    return this.tenant;
  }

  token(role, sub) {
    return this.kaiwa("token", "issue", "--tenant", this.tenant, "--role", role, "--sub", sub, "--kid", this.name, "--secret-env", "SECRET");
  }

  /** A tab, with what people do there; `root` has its elements. */
  async open(url, root = "document") {
    const tab = await this.chrome.open(url);
    const $ = (selector) => `${root}?.querySelector(${JSON.stringify(selector)})`;
    const has = (what, expression) => soon(what, () => tab.run(`Boolean(${expression})`).catch(() => false));
    const hits = (selector, text = "") => tab.front().then(() =>
      tab.click(`[...${root}?.querySelectorAll(${JSON.stringify(selector)}) ?? []].find((one) => one.textContent.includes(${JSON.stringify(text)}))`));
    const fills = (selector, text) => hits(selector).then(() => tab.type(text));
    return Object.assign(tab, {
      $, has, hits, fills,
      sees: (text, where = "#page") => has(`"${text}" in ${where}`, `${$(where)}.innerText.includes(${JSON.stringify(text)})`),
      writes: (text, field = "#text") => fills(field, text).then(() => tab.press("Enter")),
    });
  }

  /** Does something in a tab, and notes in `tasks` what it took. */
  async task(who, tab, what, does) {
    await tab.front();
    [tab.clicks, tab.keys] = [0, 0];
    const began = Date.now();
    await does();
    this.tasks.push({ who, what, clicks: tab.clicks, typed: tab.keys, seconds: ((Date.now() - began) / 1000).toFixed(1) });
  }
}

/** Plays `story(scene)`. `flags`: the browser's. `demo: false`: the story starts its own nodes. */
export async function play(name, story, { flags = [], demo = true } = {}) {
  const scene = new Scene(name);
  try {
    if (demo) {
      scene.after(() => scene.cluster.process && end(scene.cluster.process, 60000));
      await scene.cluster.start(options.kaiwa, scene.folder);
    }
    scene.chrome = await Chrome.start(options.browser, flags);
    scene.after(() => scene.chrome.stop());
    await story(scene);
  } catch (error) {
    console.error(`FAULT  ${error.stack}\n${scene.folder} has the logs`);
    process.exitCode = 1;
  } finally {
    for (const work of scene.ends) await work();
    if (!process.exitCode) rmSync(scene.folder, { recursive: true, force: true });
  }
}
