// Performs common customer and agent tasks with mouse and keyboard. Prints the clicks, keyboard inputs and seconds that
// each task takes.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

const folder = mkdtempSync(join(tmpdir(), "kaiwa-tasks-"));
const cluster = new Cluster();
let chrome;

const told = [];
/** Runs `does`, waits for `isDone`, and records the clicks, keyboard inputs and duration. */
async function task(who, tab, what, does, isDone) {
  await tab.front();
  [tab.clicks, tab.keys] = [0, 0];
  const began = Date.now();
  await does();
  await until(what, 20000, isDone).catch(async (error) => {
    const dialogs = await tab.run(`[...document.querySelectorAll("dialog[open]")].map((one) => one.innerText).join()`);
    throw new Error(`${error.message}\nopen dialogs: ${dialogs}`, { cause: error });
  });
  told.push({ who, what, clicks: tab.clicks, typed: tab.keys, seconds: ((Date.now() - began) / 1000).toFixed(1) });
}

const inWidget = (selector) => `document.querySelector("kaiwa-widget")?.shadowRoot.querySelector(${JSON.stringify(selector)})`;
const button = (text, among = "main") =>
  `[...document.querySelectorAll(${JSON.stringify(`${among} button, ${among} li`)})].find((one) => one.textContent.trim().startsWith(${JSON.stringify(text)}) && one.checkVisibility())`;
const option = (text) => `[...document.querySelectorAll("#choices li")].find((one) => one.firstChild.textContent.startsWith(${JSON.stringify(text)}))`;

try {
  await cluster.start(options.kaiwa, folder);
  chrome = await Chrome.start(options.browser);
  const node = (await cluster.state()).seen.nodes[0].api;
  const desk = await chrome.open(`${node}/workspace#token=${cluster.agent}`);
  const colleague = await chrome.open(`${node}/workspace#token=${cluster.supervisor}`);
  const says = (text) => desk.run(`document.querySelector("#talk").innerText.includes(${JSON.stringify(text)})`);
  await task("agent", desk, "sign in", () => desk.click(button("Go online")), async () => (await cluster.presence()) === "available");

  const shop = await chrome.open(`${cluster.page}/shop`);
  const reads = (text) => shop.run(`${inWidget("#page")}?.innerText.includes(${JSON.stringify(text)}) ?? false`);
  await task("customer", shop, "start a chat", async () => {
    await shop.click(inWidget("#bubble"));
    await shop.click(inWidget("#start-text"));
    await shop.type("Is the pot too heavy for my mother?");
    await shop.click(inWidget("#start-form .primary"));
  }, () => reads("too heavy"));

  await until("an offer is shown", 20000, () => desk.run(`document.querySelector("#offers").children.length > 0`));
  await task("agent", desk, "accept an offer", () => desk.press("Alt+a"), () => says("too heavy"));
  await task("agent", desk, "reply", async () => {
    await desk.click(`document.querySelector("#text")`);
    await desk.type("It weighs a kilogram.");
    await desk.press("Enter");
  }, () => reads("a kilogram"));
  await task("agent", desk, "send a canned response", async () => {
    await desk.click(button("Canned answer"));
    await desk.type("good day");
    await desk.press("Enter");
    await desk.press("Enter");
  }, () => reads("How can I help you?"));
  await task("agent", desk, "add an internal note", async () => {
    await desk.type("A gift, it seems.");
    await desk.click(button("Note"));
  }, () => says("Note by You"));
  await task("agent", desk, "mention a colleague", async () => {
    await desk.type("What does it weigh, @");
    await until("the list of colleagues is shown", 5000, () => desk.run(`document.querySelector("#choices li")?.checkVisibility()`));
    await desk.type("hana");
    await desk.press("Enter");
    await desk.press("Enter");
  }, () => colleague.run(`document.querySelector("#news").innerText.includes("What does it weigh")`));
  await task("colleague", colleague, "open the mention and reply", async () => {
    await colleague.click(button("Look", "#news"));
    await colleague.click(`document.querySelector("#earlier textarea")`);
    await colleague.type("Two kilograms, with the lid.");
    await colleague.click(`document.querySelector("#earlier .primary")`);
  }, () => says("with the lid"));
  await task("agent", desk, "add a tag", async () => {
    await desk.click(button("Tag"));
    await desk.click(option("press"));
  }, () => says("#press"));

  await task("customer", shop, "send a file", async () => {
    await shop.front();
    await shop.run(`(async () => {
      const data = new DataTransfer();
      data.items.add(new File(["a picture"], "pot.txt", { type: "text/plain" }));
      ${inWidget("#text")}.dispatchEvent(new ClipboardEvent("paste", { clipboardData: data, bubbles: true, cancelable: true }));
    })()`);
    shop.keys += 1;
  }, () => reads("pot.txt"));

  await task("agent", desk, "snooze for an hour", async () => {
    await desk.click(button("Snooze"));
    await desk.click(option("in an hour"));
  }, () => desk.run(`document.querySelector("#list").children.length === 0`));
  await task("customer", shop, "rejoin the queue early", () => shop.click(inWidget("#wait-now")), () => desk.run(`document.querySelector("#offers").children.length === 1`));
  await desk.front();
  await until("an offer is shown", 20000, () => desk.run(`document.querySelector("#offers").children.length > 0`));
  await desk.press("Alt+a");
  await until("the conversation is open again", 10000, () => says("too heavy"));
  await task("agent", desk, "close with a disposition", async () => {
    await desk.click(button("Close", "#actions"));
    await desk.click(option("answered"));
  }, () => reads("This chat has ended"));
  await task("customer", shop, "rate the chat", () => shop.click(inWidget("#rating button[value='5']")), () => reads("Thank you for your rating"));
  await task("agent", desk, "write a summary", async () => {
    await desk.click(`document.querySelector("#text")`);
    await desk.type("Wants a pot that her mother can lift.");
    await desk.press("Enter");
  }, () => desk.run(`document.querySelector("#person").innerText.includes("her mother can lift")`));
  await task("agent", desk, "finish wrap-up", () => desk.click(button("Finish wrap-up")).then(() => desk.click(option("without"))), () =>
    desk.run(`document.querySelector("#list").children.length === 0`));

  await task("customer", shop, "start another chat", async () => {
    await shop.click(inWidget("#again"));
    await shop.click(inWidget("#start-text"));
    await shop.type("Does it come in blue?");
    await shop.click(inWidget("#start-form .primary"));
  }, () => reads("come in blue"));
  await desk.front();
  await until("an offer is shown", 20000, () => desk.run(`document.querySelector("#offers").children.length > 0`));
  await desk.press("Alt+a");
  await until("the second chat is open", 10000, () => says("come in blue"));
  await task("agent", desk, "view an earlier conversation", () => desk.click(`document.querySelector(".history button")`), () =>
    desk.run(`document.querySelector("#earlier").innerText.includes("too heavy")`));
  await desk.press("Escape");
  await task("agent", desk, "search messages", async () => {
    await desk.press("Control+k");
    await desk.type("HEAVY mother");
    await desk.press("Enter");
  }, () => desk.run(`document.querySelector("#earlier .found")?.innerText.includes("too heavy") ?? false`));
  await desk.press("Escape");
  await task("agent", desk, "transfer to another queue", async () => {
    await desk.click(button("Transfer"));
    await desk.type("sales");
    await desk.press("Enter");
  }, () => desk.run(`document.querySelector("#list").children.length === 0`));

  console.log("\n| Role | Task | Clicks | Keyboard inputs | Seconds |\n|---|---|---|---|---|");
  for (const { who, what, clicks, typed, seconds } of told) console.log(`| ${who} | ${what} | ${clicks} | ${typed} | ${seconds} |`);
} catch (error) {
  console.error(`FAILED  ${error.stack}\nlogs are in ${folder}`);
  if (chrome) writeFileSync(join(folder, "told.json"), JSON.stringify(told));
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
