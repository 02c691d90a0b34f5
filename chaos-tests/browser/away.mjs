// Tests presence detection in real time, with the browser's default settings. A customer navigates away and returns.
// Two tabs stay in the background until the browser throttles their timers, and then their nodes fail. Finally, the
// browser is suspended and a tab is frozen.

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { Chrome, end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";

const { values: options } = parseArgs({
  options: {
    kaiwa: { type: "string", default: resolve(import.meta.dirname, "../../target/debug/kaiwa") },
    browser: { type: "string", default: "chromium" },
    minutes: { type: "string", default: "7" }, // Chromium throttles timers to one per minute after five minutes
    shots: { type: "string", default: "" },
  },
});
/** Time allowed to record that a page was left. Includes the node's two-second grace period for reloads. */
const GONE_MS = 6000;
/** Time allowed to requeue a disconnected agent's conversations. The demo tenant holds them for one minute. */
const SIGNED_OUT_MS = 75000;
/**
 * Time allowed for a page to detect an unresponsive node (ten seconds) and connect to another. A page that relied on
 * throttled timers would take minutes.
 */
const SILENT_NODE_MS = 16000;
/** Time allowed for a page to reconnect after it becomes visible again or loses its node. */
const BACK_MS = 5000;

const began = Date.now();
const faults = [];
const say = (text) => console.log(`${((Date.now() - began) / 1000).toFixed(1).padStart(7)} s  ${text}`);
const fault = (text) => {
  faults.push(text);
  say(`FAILED  ${text}`);
};
/** Waits like `until`, but records a failure instead of throwing, so that the test continues. */
const expect = async (what, within_ms, check) => {
  try {
    const { ms } = await until(what, within_ms, check);
    say(`${what}: after ${ms} ms`);
  } catch (error) {
    fault(error.message);
  }
};

const folder = mkdtempSync(join(tmpdir(), "kaiwa-away-"));
const cluster = new Cluster();
let chrome;

const click = (selector) => `document.querySelector(${JSON.stringify(selector)}).click()`;
const shown = (selector) => `Boolean(document.querySelector(${JSON.stringify(selector)})?.checkVisibility())`;
const write = (text) => `(document.querySelector("#text").value = ${JSON.stringify(text)}, ${click("#compose .primary")})`;
const says = (text) => `document.querySelector("#entries").textContent.includes(${JSON.stringify(text)})`;

async function shot(tab, name) {
  if (!options.shots) return;
  mkdirSync(options.shots, { recursive: true });
  await tab.look(join(options.shots, name));
}

async function meet() {
  const { links } = await cluster.state();
  // Connect both pages to the same node, so that one node failure affects both.
  const desk = await chrome.open(links.desk.replace(new URL(links.desk).origin, new URL(links.chat).origin));
  await until("the agent workspace is connected", 10000, () => desk.run(shown("#sign-in")));
  await desk.run(click("#sign-in"));
  const chat = await chrome.open(links.chat);
  await until("the chat is connected", 10000, () => chat.run(shown("#begin")));
  await chat.run(`(document.querySelector("#start-text").value = "Is anybody there?", ${click("#start-form button")})`);
  await until("the offer is shown", 10000, () => desk.run(shown("#offers li .primary")));
  await desk.run(click("#offers li .primary"));
  await until("the conversation is open", 10000, () => desk.run(shown("#talk")));
  return { desk, chat };
}

/** Records each change in presence or conversation phase. Returns a function that stops and returns the changes. */
function watch() {
  const seen = [];
  let watching = true;
  const done = (async () => {
    while (watching) {
      // Requests can fail briefly during a failover.
      const [presence, conversation] = await Promise.all([cluster.presence(), cluster.conversation()]).catch(() => []);
      if (presence && conversation) {
        const now = `agent ${presence}, customer ${conversation.customer_present ? "present" : "gone"}, ${conversation.phase}`;
        if (seen.at(-1) !== now) say(now);
        if (seen.at(-1) !== now) seen.push(now);
      }
      await pause(500);
    }
  })();
  return async () => {
    watching = false;
    await done;
    return seen;
  };
}

/** Checks that the agent and the customer both stay present for `ms` milliseconds. */
async function thereFor(ms) {
  const stop = watch();
  await pause(ms);
  const seen = await stop();
  if (seen.join() !== "agent available, customer present, assigned") fault(`presence changed unexpectedly: ${seen.join("; ")}`);
}

async function inTheBackground({ desk, chat }) {
  const other = await chrome.open("about:blank");
  const hidden = [await desk.run("document.hidden"), await chat.run("document.hidden")];
  if (!hidden.every(Boolean)) throw new Error("the tabs are not in the background");
  say(`both tabs are in the background for ${options.minutes} minutes`);
  // Measure timer delays in the page, to show whether the browser really throttled them.
  await desk.run(`(() => {
    window.slowest = 0;
    let last = performance.now();
    setInterval(() => {
      window.slowest = Math.max(window.slowest, performance.now() - last);
      last = performance.now();
    }, 500);
  })()`);
  await thereFor(Number(options.minutes) * 60000);
  say(`a 500 ms timer in the page fired up to ${Math.round(await desk.run("window.slowest"))} ms apart`);

  // Timers are now throttled, and both tabs are still in the background.
  const { links, seen } = await cluster.state();
  const first = seen.nodes.find(({ api }) => api === new URL(links.chat).origin).id;
  const second = seen.nodes.find(({ id }) => id !== first).id; // pages try the other nodes in order
  say(`pausing node ${first}, which serves both pages, for 30 seconds`);
  process.kill(cluster.pids.get(first), "SIGSTOP");
  try {
    await pause(SILENT_NODE_MS);
    await thereFor(14000);
  } finally {
    process.kill(cluster.pids.get(first), "SIGCONT");
  }
  await until("all nodes are up", 30000, async () => (await cluster.state()).seen.nodes.every((node) => node.answers));
  say(`killing node ${second}, which the pages failed over to`);
  await cluster.kill(second);
  await pause(BACK_MS);
  await thereFor(15000);
  await chrome.ask("Target.closeTarget", { targetId: other.target });
  await desk.front();
  await expect("the agent workspace is connected when it becomes visible", BACK_MS, () => desk.run(`document.querySelector("#banner").hidden`));
  await shot(desk, "desk-after-the-background");
}

async function away({ desk, chat }) {
  await chat.front();
  await expect("the customer is present", BACK_MS, async () => (await cluster.conversation())?.customer_present);
  await chat.run("window.before = true");
  say("the customer navigates away");
  await chat.run(`location.href = "/"`);
  await expect("the customer is marked as absent", GONE_MS, async () => (await cluster.conversation())?.customer_present === false);
  await desk.run(write("Written meanwhile"));
  await until("the agent's message is shown", 5000, () => desk.run(says("Written meanwhile")));
  await pause(1000);
  say("the customer navigates back");
  await chat.run("history.back()");
  await expect("the missed message is shown", BACK_MS, () => chat.run(`${shown("#entries")} && ${says("Written meanwhile")}`));
  say(`restored from the back/forward cache: ${(await chat.run("window.before")) === true ? "yes" : "no, the page was reloaded"}`);
  await expect("the customer is present again", BACK_MS, async () => (await cluster.conversation())?.customer_present);
  await chat.run(write("I am back"));
  await expect("the agent receives the customer's message", BACK_MS, () => desk.run(says("I am back")));
  await shot(chat, "chat-after-the-way-back");

  // Continue the chat on a second page in the same tab. The first page stays in the back/forward cache, with command
  // sequence numbers that the second page then uses.
  for (const path of ["/", "/chat"]) {
    await chat.run(`location.href = ${JSON.stringify(path)}`);
    await until(path, 5000, () => chat.run(`location.pathname === ${JSON.stringify(path)} && document.readyState === "complete"`));
  }
  await expect("a second page shows the conversation", BACK_MS, () => chat.run(`${shown("#entries")} && ${says("I am back")}`));
  await chat.run(write("From the second page"));
  await expect("the agent receives the second page's message", BACK_MS, () => desk.run(says("From the second page")));
  await chat.run("history.go(-2)");
  await expect("the first page shows the second page's message", BACK_MS, () =>
    chat.run(`${shown("#entries")} && ${says("From the second page")}`));
  await chat.run(write("From the first again"));
  await expect("the agent receives the first page's message", BACK_MS, () => desk.run(says("From the first again")));
}

async function asleep({ desk }) {
  await desk.front();
  say("suspending the browser for 30 seconds");
  const sleeping = chrome.sleep(30000);
  await expect("the agent is marked as disconnected", 20000, async () => (await cluster.presence()) === "disconnected");
  await sleeping;
  say("the browser has resumed");
  await expect("the agent is available again", BACK_MS, async () => (await cluster.presence()) === "available");
}

/** Freezes a tab, as Chromium does to save energy or memory. No scripts run, but the socket stays open. */
async function frozen({ desk, chat }) {
  await chat.front();
  say("freezing the agent workspace's tab");
  await desk.attached((ask) => ask("Page.setWebLifecycleState", { state: "frozen" }));
  await expect("the agent is marked as disconnected", GONE_MS, async () => (await cluster.presence()) === "disconnected");
  await expect("the conversation is back in the queue", SIGNED_OUT_MS, async () => (await cluster.conversation())?.phase === "waiting");
  await desk.attached((ask) => ask("Page.setWebLifecycleState", { state: "active" }));
  await desk.front();
  await expect("the agent workspace reports the sign-out and the lost conversation", BACK_MS, () =>
    desk.run(`${shown("#news")} && /signed out.*no longer yours/s.test(document.querySelector("#news").textContent)`));
  say(await desk.run(`document.querySelector("#news-list").innerText`));
  await shot(desk, "desk-after-the-frost");
}

const cleanUp = async () => {
  const ended = await Promise.allSettled([chrome?.stop(), cluster.process && end(cluster.process, 30000)]);
  for (const { reason } of ended) if (reason) fault(reason.stack);
};
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => cleanUp().finally(() => process.exit(1)));
try {
  await cluster.start(options.kaiwa, folder);
  chrome = await Chrome.start(options.browser);
  say(`${chrome.version}, ${options.kaiwa}`);
  const tabs = await meet();
  await away(tabs);
  await inTheBackground(tabs);
  await asleep(tabs);
  await frozen(tabs);
} catch (error) {
  fault(error.stack);
} finally {
  await cleanUp();
  if (!faults.length) rmSync(folder, { recursive: true, force: true });
  else say(`the nodes' data and logs are in ${folder}`);
}
console.log(faults.length ? `${faults.length} checks failed` : "presence was detected correctly in every scenario");
process.exitCode = faults.length ? 1 : 0;
