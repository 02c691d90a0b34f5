// People look away from their pages, in a real browser with its own settings and in real time: a customer follows a link and comes
// back; two tabs are in the background for longer than the browser leaves timers alone, and then their nodes fail; the laptop is shut; the
// browser freezes a tab.
// README.md beside this file says how to run it.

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
    minutes: { type: "string", default: "7" }, // timers are slowed to one a minute after five
    shots: { type: "string", default: "" },
  },
});
/** From a tab that was left to the log's word on it: the node's grace for a reload is two seconds. */
const GONE_MS = 6000;
/** The sample tenant holds an agent's conversations for a minute. */
const SIGNED_OUT_MS = 75000;
/** Until a page finds out that its node is silent, ten seconds, and has another. Slowed timers would take minutes. */
const SILENT_NODE_MS = 16000;
/** Until a page that is looked at again, or has lost its node, is there again. */
const BACK_MS = 5000;

const began = Date.now();
const faults = [];
const say = (text) => console.log(`${((Date.now() - began) / 1000).toFixed(1).padStart(7)} s  ${text}`);
const fault = (text) => {
  faults.push(text);
  say(`FAULT  ${text}`);
};
/** Like `until`, but what does not come is noted, and the rest goes on. */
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
  // Both begin at the same node, so that one failure is both's.
  const desk = await chrome.open(links.desk.replace(new URL(links.desk).origin, new URL(links.chat).origin));
  await until("the desk is connected", 10000, () => desk.run(shown("#sign-in")));
  await desk.run(click("#sign-in"));
  const chat = await chrome.open(links.chat);
  await until("the chat is connected", 10000, () => chat.run(shown("#begin")));
  await chat.run(`(document.querySelector("#start-text").value = "Is anybody there?", ${click("#start-form button")})`);
  await until("the offer", 10000, () => desk.run(shown("#offers li .primary")));
  await desk.run(click("#offers li .primary"));
  await until("the conversation", 10000, () => desk.run(shown("#talk")));
  return { desk, chat };
}

/** Notes every change of what the cluster holds of both, until told to stop. */
function watch() {
  const seen = [];
  let watching = true;
  const done = (async () => {
    while (watching) {
      // Between two nodes there may be no answer for a moment.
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

/** For so long the cluster may see nothing but two people who are there. */
async function thereFor(ms) {
  const stop = watch();
  await pause(ms);
  const seen = await stop();
  if (seen.join() !== "agent available, customer present, assigned") fault(`the cluster saw people come and go: ${seen.join("; ")}`);
}

async function inTheBackground({ desk, chat }) {
  const other = await chrome.open("about:blank");
  const hidden = [await desk.run("document.hidden"), await chat.run("document.hidden")];
  if (!hidden.every(Boolean)) throw new Error("the tabs are not in the background");
  say(`both tabs are in the background for ${options.minutes} minutes`);
  // How slow timers are, as the page itself sees it: what this is about must really have happened.
  await desk.run(`(() => {
    window.slowest = 0;
    let last = performance.now();
    setInterval(() => {
      window.slowest = Math.max(window.slowest, performance.now() - last);
      last = performance.now();
    }, 500);
  })()`);
  await thereFor(Number(options.minutes) * 60000);
  say(`a timer of 500 ms in the page was up to ${Math.round(await desk.run("window.slowest"))} ms apart`);

  // Timers are slow by now, and still nobody looks.
  const { links, seen } = await cluster.state();
  const first = seen.nodes.find(({ api }) => api === new URL(links.chat).origin).id;
  const second = seen.nodes.find(({ id }) => id !== first).id; // pages go through the others in their order
  say(`node ${first}, to which both are connected, says nothing for 30 seconds`);
  process.kill(cluster.pids.get(first), "SIGSTOP");
  try {
    await pause(SILENT_NODE_MS);
    await thereFor(14000);
  } finally {
    process.kill(cluster.pids.get(first), "SIGCONT");
  }
  await until("all nodes are up", 30000, async () => (await cluster.state()).seen.nodes.every((node) => node.answers));
  say(`node ${second}, to which they went, is killed`);
  await cluster.kill(second);
  await pause(BACK_MS);
  await thereFor(15000);
  await chrome.ask("Target.closeTarget", { targetId: other.target });
  await desk.front();
  await expect("the desk is connected when it is looked at", BACK_MS, () => desk.run(`document.querySelector("#banner").hidden`));
  await shot(desk, "desk-after-the-background");
}

async function away({ desk, chat }) {
  await chat.front();
  await expect("the customer is there", BACK_MS, async () => (await cluster.conversation()).customer_present);
  await chat.run("window.before = true");
  say("the customer follows a link away");
  await chat.run(`location.href = "/"`);
  await expect("the customer counts as gone", GONE_MS, async () => !(await cluster.conversation()).customer_present);
  await desk.run(write("Written meanwhile"));
  await until("the agent's message", 5000, () => desk.run(says("Written meanwhile")));
  await pause(1000);
  say("the customer goes back");
  await chat.run("history.back()");
  await expect("what was written meanwhile is shown", BACK_MS, () => chat.run(`${shown("#entries")} && ${says("Written meanwhile")}`));
  say(`the browser had kept the page: ${(await chat.run("window.before")) === true ? "yes" : "no, it was loaded again"}`);
  await expect("the customer is there again", BACK_MS, async () => (await cluster.conversation()).customer_present);
  await chat.run(write("I am back"));
  await expect("the agent sees what the customer writes", BACK_MS, () => desk.run(says("I am back")));
  await shot(chat, "chat-after-the-way-back");

  // A second page goes on in the same tab. The first is kept, with numbers for its commands that the second has used since.
  for (const path of ["/", "/chat"]) {
    await chat.run(`location.href = ${JSON.stringify(path)}`);
    await until(path, 5000, () => chat.run(`location.pathname === ${JSON.stringify(path)} && document.readyState === "complete"`));
  }
  await expect("a second page shows the conversation", BACK_MS, () => chat.run(`${shown("#entries")} && ${says("I am back")}`));
  await chat.run(write("From the second page"));
  await expect("the agent sees it", BACK_MS, () => desk.run(says("From the second page")));
  await chat.run("history.go(-2)");
  await expect("the first page has what was written on the second", BACK_MS, () =>
    chat.run(`${shown("#entries")} && ${says("From the second page")}`));
  await chat.run(write("From the first again"));
  await expect("the agent sees what is written on the first", BACK_MS, () => desk.run(says("From the first again")));
}

async function asleep({ desk }) {
  await desk.front();
  say("the laptop is shut for 30 seconds");
  const sleeping = chrome.sleep(30000);
  await expect("the agent counts as gone", 20000, async () => (await cluster.presence()) === "disconnected");
  await sleeping;
  say("it is opened again");
  await expect("the agent is there again", BACK_MS, async () => (await cluster.presence()) === "available");
}

/** What Chromium does to save energy or memory, done by hand: no script runs, and the browser alone holds the socket. */
async function frozen({ desk, chat }) {
  await chat.front();
  say("the browser freezes the desk's tab");
  await desk.attached((ask) => ask("Page.setWebLifecycleState", { state: "frozen" }));
  await expect("the agent counts as gone", GONE_MS, async () => (await cluster.presence()) === "disconnected");
  await expect("the conversation is back in the queue", SIGNED_OUT_MS, async () => (await cluster.conversation()).phase === "waiting");
  await desk.attached((ask) => ask("Page.setWebLifecycleState", { state: "active" }));
  await desk.front();
  await expect("the desk says what happened", BACK_MS, () =>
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
console.log(faults.length ? `${faults.length} faults` : "nobody was taken for gone who was there, nor for there who was gone");
process.exitCode = faults.length ? 1 : 0;
