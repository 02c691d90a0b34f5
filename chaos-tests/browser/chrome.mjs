// A minimal Chromium driver that uses the DevTools protocol over a pipe and keeps the browser's default settings.
// Drivers such as Playwright disable the behavior that `away.mjs` tests: tab visibility, timer throttling and the
// back/forward cache.

import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Polls `check` until it returns a truthy value. Returns the value as `found` and the elapsed time as `ms`. Throws
 * after `within_ms`, with `what` in the error message.
 */
export async function until(what, within_ms, check) {
  const began = Date.now();
  for (;;) {
    const found = await check();
    if (found) return { found, ms: Date.now() - began };
    if (Date.now() - began > within_ms) throw new Error(`timed out after ${within_ms} ms waiting for: ${what}`);
    await pause(100);
  }
}

/** Sends SIGTERM to a child process and waits for it to exit. Sends SIGKILL after `within_ms`. */
export async function end(child, within_ms = 15000) {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise((resolve) => child.once("exit", resolve));
  child.kill("SIGTERM");
  const late = setTimeout(() => child.kill("SIGKILL"), within_ms);
  await ended;
  clearTimeout(late);
}

/** Lists clipped text and covered controls. Content reachable by scrolling counts as visible. Runs in the page. */
function faults() {
  const all = (root) => [...root.querySelectorAll("*")].flatMap((one) => [one, ...(one.shadowRoot ? all(one.shadowRoot) : [])]);
  const modal = all(document).findLast((one) => one.matches("dialog:modal"));
  const seen = all(modal ?? document).filter((one) => one.checkVisibility({ visibilityProperty: true, opacityProperty: true }));
  const name = (one) => `${one.tagName.toLowerCase()}#${one.id}.${one.className} "${(one.innerText ?? "").slice(0, 30)}"`;
  const parent = (one) => one.assignedSlot ?? one.parentElement ?? one.getRootNode().host;
  const found = [];
  for (const one of seen) {
    const text = [...one.childNodes].find((node) => node.nodeType === 3 && node.data.trim());
    if (!text || one.matches("option, title, style, script")) continue;
    const range = document.createRange();
    range.selectNodeContents(text);
    const { left, right } = range.getBoundingClientRect();
    let [from, to] = [0, innerWidth];
    for (let around = one; around; around = parent(around)) {
      const { overflowX, textOverflow } = getComputedStyle(around);
      if (overflowX === "auto" || overflowX === "scroll" || textOverflow === "ellipsis") {
        [from, to] = [-Infinity, Infinity];
        break;
      }
      if (overflowX === "visible") continue;
      const box = around.getBoundingClientRect();
      [from, to] = [Math.max(from, box.left), Math.min(to, box.right)];
    }
    if (left < from - 1 || right > to + 1) found.push(`clipped text: ${name(one)}`);
  }
  const pen = document.createElement("canvas").getContext("2d");
  for (const one of seen.filter((one) => one.matches("input[placeholder]"))) {
    const { font, paddingLeft, paddingRight } = getComputedStyle(one);
    pen.font = font;
    if (pen.measureText(one.placeholder).width > one.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight) + 1) found.push(`clipped placeholder: "${one.placeholder}"`);
  }
  for (const one of seen.filter((one) => one.matches("button, a, input, select, textarea"))) {
    const { x, y, width, height } = one.getBoundingClientRect();
    const at = [x + width / 2, y + height / 2];
    const root = one.getRootNode();
    const top = root.elementFromPoint(...at);
    const inside = at[0] > 0 && at[1] > 0 && at[0] < innerWidth && at[1] < innerHeight;
    // Ignore controls that are scrolled out of view or under the widget, which covers the host page by design.
    let shown = inside && width > 0;
    for (let around = parent(one); around && shown; around = parent(around)) {
      const box = around.getBoundingClientRect();
      if (getComputedStyle(around).overflowY !== "visible") shown = at[1] > box.top && at[1] < box.bottom && at[0] > box.left && at[0] < box.right;
    }
    if (shown && top && top.tagName !== "KAIWA-WIDGET" && !one.contains(top) && !top.contains(one)) found.push(`${name(top)} covers ${name(one)}`);
  }
  return found;
}

export class Chrome {
  /** Launches the browser with a temporary profile. `flags` are extra arguments, such as `--lang=ja`. */
  static async start(binary, flags = []) {
    const chrome = new Chrome();
    chrome.profile = mkdtempSync(join(tmpdir(), "kaiwa-browser-"));
    const all = ["--headless=new", "--remote-debugging-pipe", `--user-data-dir=${chrome.profile}`, "--no-first-run",
      "--disable-background-networking", "--disable-component-update", "--disable-sync", "--window-size=1200,900", ...flags, ...(process.getuid?.() === 0 ? ["--no-sandbox"] : [])];
    chrome.process = spawn(binary, [...all, "about:blank"], {
      stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
      detached: true, // a separate process group, so that all of the browser's processes can be signaled together
    });
    const [, , , to, from] = chrome.process.stdio;
    chrome.to = to;
    chrome.asked = new Map();
    chrome.number = 0;
    const fail = (error) => {
      for (const { reject } of chrome.asked.values()) reject(error);
      chrome.asked.clear();
    };
    chrome.process.on("error", fail);
    chrome.process.on("exit", () => fail(new Error("the browser has exited")));
    to.on("error", fail);
    let rest = Buffer.alloc(0);
    from.on("data", (bytes) => {
      rest = Buffer.concat([rest, bytes]);
      for (let at = rest.indexOf(0); at >= 0; at = rest.indexOf(0)) {
        chrome.received(JSON.parse(rest.subarray(0, at).toString()));
        rest = rest.subarray(at + 1);
      }
    });
    chrome.version = (await chrome.ask("Browser.getVersion")).product;
    return chrome;
  }

  received({ id, result, error }) {
    const waiting = this.asked.get(id);
    this.asked.delete(id);
    if (error) waiting?.reject(new Error(error.message));
    else waiting?.resolve(result);
  }

  ask(method, params = {}, sessionId) {
    const id = ++this.number;
    return new Promise((resolve, reject) => {
      this.asked.set(id, { resolve, reject });
      this.to.write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    });
  }

  /** Opens `url` in a new foreground tab. */
  async open(url, more = {}) {
    const { targetId } = await this.ask("Target.createTarget", { url, ...more });
    const tab = new Tab(this, targetId);
    // The tab shows a blank page until navigation commits.
    await until("the tab has navigated", 10000, async () => (await tab.run("location.href").catch(() => "about:blank")) !== "about:blank" || url === "about:blank");
    return tab;
  }

  /** Suspends all of the browser's processes for `ms` milliseconds, to simulate closing a laptop. */
  async sleep(ms) {
    process.kill(-this.process.pid, "SIGSTOP");
    try {
      await pause(ms);
    } finally {
      process.kill(-this.process.pid, "SIGCONT");
    }
  }

  async stop() {
    await end(this.process);
    try {
      process.kill(-this.process.pid, "SIGKILL"); // helper processes may still be writing to the profile
    } catch {
      // No helper processes remain.
    }
    rmSync(this.profile, { recursive: true, force: true, maxRetries: 10, retryDelay: 200 });
  }
}

async function evaluate(ask, expression) {
  const { result, exceptionDetails } = await ask("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true, userGesture: true });
  if (exceptionDetails) throw new Error(exceptionDetails.exception?.description ?? exceptionDetails.text);
  return result.value;
}

/** Resolves to the URLs that the Content Security Policy has blocked so far. Runs in the page. */
function forbidden() {
  return new Promise((done) => {
    new ReportingObserver((found) => done(found.map(({ body }) => body.blockedURL)), { types: ["csp-violation"], buffered: true }).observe();
    setTimeout(() => done([]), 200);
  });
}

class Tab {
  constructor(chrome, target) {
    this.chrome = chrome;
    this.target = target;
  }

  /** Attaches the debugger only while `work` runs, because a tab behaves differently while it is being debugged. */
  async attached(work) {
    if (this.held) return work(this.held);
    const { sessionId } = await this.chrome.ask("Target.attachToTarget", { targetId: this.target, flatten: true });
    try {
      return await work((method, params) => this.chrome.ask(method, params, sessionId));
    } finally {
      await this.chrome.ask("Target.detachFromTarget", { sessionId }).catch(() => {});
    }
  }

  /** Like `attached`, but all other methods use the same debugger session while `work` runs. */
  hold(work) {
    return this.attached((ask) => work((this.held = ask)).finally(() => (this.held = null)));
  }

  /** Evaluates an expression in the page as a user gesture, and returns its value. */
  run(expression) {
    return this.attached((ask) => evaluate(ask, expression));
  }

  /** Waits until the element that the expression `find` returns is visible and uncovered, and clicks it. */
  async click(find) {
    // Wait until the element has stayed in place for 50 ms.
    const place = `(async () => {
      const before = where();
      await new Promise((done) => setTimeout(done, 50));
      const now = where();
      if (!now || String(now) !== String(before)) return null;
      // If the element moves before the click arrives, cancel the click so that it cannot hit another element.
      let missed = false;
      const guard = (event) => {
        const found = ${find};
        missed = Boolean(found?.checkVisibility()) && !event.composedPath().includes(found) && String(where()) !== String(now);
        if (!missed) return;
        event.preventDefault();
        event.stopImmediatePropagation();
      };
      addEventListener("click", guard, { capture: true, once: true });
      window.wasMissed = () => removeEventListener("click", guard, true) ?? missed;
      return now;
      function where() {
        const found = ${find};
        if (!found?.checkVisibility() || found.disabled || found.closest("[inert]")) return null;
        found.scrollIntoView({ block: "nearest", inline: "nearest" });
        const { x, y, width, height } = found.getBoundingClientRect();
        const at = [x + width / 2, y + height / 2];
        const top = found.getRootNode().elementFromPoint(...at);
        return top && (found.contains(top) || top.contains(found)) ? at : null;
      }
    })()`;
    const { found: [x, y] } = await until(`a clickable element at ${find}`, 20000, () => this.run(place).catch((error) => {
      if (!/context was destroyed|target navigated/.test(error.message)) throw error; // the tab has navigated, so retry
    }));
    await this.attached(async (ask) => {
      for (const type of ["mousePressed", "mouseReleased"]) {
        await ask("Input.dispatchMouseEvent", { type, x, y, button: "left", clickCount: 1 });
      }
    });
    if (await this.run("window.wasMissed?.()").catch(() => false)) await this.click(find);
    else this.clicks = (this.clicks ?? 0) + 1;
  }

  /** Inserts text at the cursor. Counts as one keyboard input. */
  type(text) {
    this.keys = (this.keys ?? 0) + 1;
    return this.attached((ask) => ask("Input.insertText", { text }));
  }

  /** Presses a key or a key combination, such as `Enter` or `Alt+a`. */
  press(keys) {
    this.keys = (this.keys ?? 0) + 1;
    const parts = keys.split("+");
    const key = parts.pop();
    const modifiers = parts.reduce((sum, name) => sum + { Alt: 1, Control: 2, Shift: 8 }[name], 0);
    const code = key.length === 1 ? `Key${key.toUpperCase()}` : key;
    const number = { Enter: 13, Escape: 27, ArrowDown: 40, ArrowUp: 38 }[key] ?? key.toUpperCase().charCodeAt(0);
    const event = { key, code, modifiers, windowsVirtualKeyCode: number, ...(key === "Enter" ? { text: "\r" } : {}) };
    return this.attached(async (ask) => {
      await ask("Input.dispatchKeyEvent", { type: event.text ? "keyDown" : "rawKeyDown", ...event });
      await ask("Input.dispatchKeyEvent", { type: "keyUp", ...event, text: undefined });
    });
  }

  front() {
    return this.chrome.ask("Target.activateTarget", { targetId: this.target });
  }

  /**
   * Checks the page in light mode, in dark mode and at phone size. Throws on CSP violations, horizontal overflow,
   * clipped text, covered controls and serious axe-core violations. If `path` is set, saves a screenshot of each view.
   */
  async look(path, looks = { light: [1200, 900], dark: [1200, 900], phone: [360, 780] }) {
    await this.front(); // background tabs cannot be captured
    const violations = await this.run(`(${forbidden})()`);
    if (violations.length) throw new Error(`the Content Security Policy blocked ${violations}`);
    if (path) mkdirSync(dirname(path), { recursive: true });
    return this.attached(async (ask) => {
      const run = (expression) => evaluate(ask, expression);
      for (const [look, [width, height]] of Object.entries(looks)) {
        const features = [{ name: "prefers-color-scheme", value: look === "dark" ? "dark" : "light" }];
        await ask("Emulation.setEmulatedMedia", { features });
        await ask("Emulation.setDeviceMetricsOverride", { width, height, deviceScaleFactor: 1, mobile: width < 500 });
        await pause(200);
        if (path) writeFileSync(`${path}-${look}.png`, Buffer.from((await ask("Page.captureScreenshot")).data, "base64"));
        const wide = await run("document.documentElement.scrollWidth - innerWidth");
        if (wide > 0) throw new Error(`${look}: the page is ${wide} px wider than the window`);
        const wrong = await run(`(${faults})()`);
        if (wrong?.length) throw new Error(`${look}: ${wrong.join("\n")}`);
        await run(`${AXE};undefined`);
        const found = await run(`axe.run({ preload: false, resultTypes: ["violations"] }).then(({ violations }) => violations
          .filter(({ impact }) => ["serious", "critical"].includes(impact))
          .map(({ help, nodes }) => help + ": " + nodes.map(({ target }) => target.flat().join(" ")).join(", ")))`);
        if (found?.length) throw new Error(`${look}: ${found.join("\n")}`);
      }
      await ask("Emulation.clearDeviceMetricsOverride");
    });
  }
}
