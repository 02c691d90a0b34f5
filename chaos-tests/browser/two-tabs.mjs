// Kills the leader while a customer and an agent chat in two tabs. Every message must arrive within three seconds, and
// both tabs must show every message exactly once and in the same order.

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

const { chromium } = createRequire(import.meta.url)("playwright-core");

const ROUNDS = 2;
const PAUSE_MAX_MS = 3000;
const SPOKEN_FOR_MS = 6000;
const EVERY_MS = 150;

const folder = mkdtempSync(join(tmpdir(), "kaiwa-two-tabs-"));
const cluster = new Cluster();
const state = () => cluster.state();

/** Records when each test message («c-7», «a-7») first appears, and exposes their current order. Runs in the page. */
function observe() {
  window.firstSeen = {};
  const ours = /«([ca]-\d+)»/g;
  window.standing = () => [...document.querySelectorAll("#entries li")]
    .flatMap((item) => [...item.textContent.matchAll(ours)].map((found) => found[1]));
  const look = () => {
    for (const name of window.standing()) window.firstSeen[name] ??= Date.now();
  };
  new MutationObserver(look).observe(document.body, { childList: true, subtree: true, characterData: true });
}

async function shot(tab, name) {
  if (!options.shots) return;
  mkdirSync(options.shots, { recursive: true });
  await tab.screenshot({ path: `${options.shots}/${name}.png` });
}

async function begin(chat, desk, links) {
  await desk.goto(links.desk);
  await desk.locator("#presence", { hasText: /available|offline|away/ }).waitFor();
  if (await desk.locator("#sign-in").isVisible()) await desk.click("#sign-in");
  else if (await desk.locator("#available").isVisible()) await desk.click("#available");
  await desk.locator("#presence", { hasText: "available" }).waitFor();
  await chat.goto(links.chat);
  await chat.locator("#begin, #talk").locator("visible=true").first().waitFor();
  if (await chat.locator("#end").isVisible()) {
    await chat.click("#end");
    await chat.click("#again");
  }
  await chat.fill("#start-text", "Hello, is anybody there?");
  await chat.click("#start-form button");
  await desk.locator("#offers li").first().waitFor();
  await shot(desk, "1-offer");
  await desk.locator("#offers li button.primary").first().click();
  await desk.locator("#list li").first().waitFor();
  if (!(await desk.locator("#talk").isVisible())) await desk.locator("#list li").first().click();
  await desk.locator("#talk").waitFor();
  await chat.evaluate(observe);
  await desk.evaluate(observe);
}

/** Sends a message every `EVERY_MS`, even while disconnected. Returns the send time of each message, by name. */
async function talk(tab, letter, from, for_ms) {
  const said = {};
  const deadline = Date.now() + for_ms;
  let number = from;
  while (Date.now() < deadline) {
    const name = `${letter}-${number++}`;
    said[name] = Date.now();
    await tab.fill("#text", `«${name}»`);
    await tab.press("#text", "Enter");
    await pause(EVERY_MS);
  }
  return said;
}

async function round(number, tabs, numbers) {
  const { chat, desk, demo } = tabs;
  const { seen } = await state();
  const victim = seen.leaders[seen.tenant_shard][0];
  const talking = Promise.all([
    talk(chat, "c", numbers.next, SPOKEN_FOR_MS),
    talk(desk, "a", numbers.next, SPOKEN_FOR_MS),
  ]);
  await pause(1000);
  const killedAt = Date.now();
  await demo.click(`#kill-${victim}`);
  await pause(700);
  await shot(chat, `2-chat-killed-${number}`);
  const [byCustomer, byAgent] = await talking;
  numbers.next += 1000;
  const said = { ...byCustomer, ...byAgent };
  const missing = async (tab) => {
    const standing = new Set(await tab.evaluate(() => window.standing()));
    return Object.keys(said).filter((name) => !standing.has(name));
  };
  const allThere = async () => !(await missing(chat)).length && !(await missing(desk)).length;
  await until("all messages are shown in both tabs", 15000, allThere).catch(async (error) => {
    await shot(chat, `fault-chat-${number}`);
    await shot(desk, `fault-desk-${number}`);
    throw new Error(`${error.message}; missing in the chat: ${await missing(chat)}; in the agent workspace: ${await missing(desk)}; ` +
      `chat banner: ${await chat.textContent("#banner")}, agent workspace banner: ${await desk.textContent("#banner")}`);
  });
  const atDesk = await desk.evaluate(() => window.firstSeen);
  const atChat = await chat.evaluate(() => window.firstSeen);
  const waits = [
    ...Object.keys(byCustomer).map((name) => [name, atDesk[name] - said[name]]),
    ...Object.keys(byAgent).map((name) => [name, atChat[name] - said[name]]),
  ];
  const before = waits.filter(([name]) => said[name] < killedAt - 300).map(([, wait]) => wait);
  const [slowest, worst] = waits.reduce((a, b) => (b[1] > a[1] ? b : a));
  const usual = before.sort((a, b) => a - b)[Math.floor(before.length / 2)];
  console.log(`round ${number}: killed the leader (node ${victim}); ${waits.length} messages; tab-to-tab latency: ` +
    `median ${usual} ms before the kill, max ${worst} ms (${slowest})`);
  await until("the demo page reports the failover", 5000, async () => (await state()).outage?.node === victim);
  await shot(demo, `3-demo-killed-${number}`);
  await demo.click(`#start-${victim}`);
  await until("the node has restarted", 30000, async () => (await state()).seen.nodes.every((node) => node.answers));
  return worst;
}

function compare(atChat, atDesk) {
  const twice = (names) => names.filter((name, at) => names.indexOf(name) !== at);
  const faults = [];
  if (twice(atChat).length) faults.push(`duplicated in the chat: ${twice(atChat)}`);
  if (twice(atDesk).length) faults.push(`duplicated in the agent workspace: ${twice(atDesk)}`);
  if (atChat.join() !== atDesk.join()) faults.push(`the order differs:\n  chat ${atChat}\n  workspace ${atDesk}`);
  for (const letter of ["c", "a"]) {
    const own = atDesk.filter((name) => name.startsWith(letter)).map((name) => Number(name.slice(2)));
    if (own.some((number, at) => at > 0 && number <= own[at - 1])) faults.push(`the "${letter}" messages are out of order`);
  }
  return faults;
}

const browser = await chromium.launch({
  executablePath: execFileSync("which", [options.browser], { encoding: "utf8" }).trim(),
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync"],
});
try {
  await cluster.start(options.kaiwa, folder);
  const context = await browser.newContext({ viewport: { width: 1200, height: 900 } });
  const [chat, desk, demo] = [await context.newPage(), await context.newPage(), await context.newPage()];
  const errors = [];
  for (const [name, tab] of Object.entries({ chat, desk, demo })) {
    tab.on("pageerror", (error) => errors.push(`${name}: ${error}`));
  }
  await demo.goto(cluster.page);
  await until("all nodes are up", 30000, async () => {
    const { seen } = await state();
    return seen.nodes.every((node) => node.answers) && seen.leaders[seen.tenant_shard];
  });
  await begin(chat, desk, (await state()).links);
  const numbers = { next: 1000 };
  const worst = [];
  for (let number = 1; number <= ROUNDS; number++) {
    worst.push(await round(number, { chat, desk, demo }, numbers));
  }
  const [atChat, atDesk] = [await chat.evaluate(() => window.standing()), await desk.evaluate(() => window.standing())];
  await shot(chat, "4-chat-end");
  await shot(desk, "4-desk-end");
  await shot(demo, "4-demo-end");
  const faults = [...compare(atChat, atDesk), ...errors];
  const longest = Math.max(...worst);
  if (longest >= PAUSE_MAX_MS) faults.push(`a message took ${longest} ms; the limit is ${PAUSE_MAX_MS} ms`);
  for (const fault of faults) console.error(`FAILED ${fault}`);
  console.log(`${atChat.length} messages; all checks passed: ${faults.length ? "NO" : "yes"}; max latency ${longest} ms`);
  process.exitCode = faults.length ? 1 : 0;
} finally {
  await browser.close();
  await end(cluster.process);
  rmSync(folder, { recursive: true, force: true });
}
