// Tests the widget in the sample shop of `kaiwa demo`. A customer starts a chat, an agent replies, and the leader is
// killed during the conversation.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

const folder = mkdtempSync(join(tmpdir(), "kaiwa-widget-"));
const cluster = new Cluster();
let chrome;

/** Evaluates `expression` in `tab`, with `root` bound to the widget's shadow root. */
const inside = (tab, expression) => tab.run(`((root) => ${expression})(document.querySelector("kaiwa-widget")?.shadowRoot)`);
const soon = (what, check) => until(what, 20000, check);
const has = (tab, text) => soon(`"${text}" in the chat`, () => inside(tab, `root?.querySelector("#page")?.innerText.includes(${JSON.stringify(text)})`));
const press = (tab, selector) =>
  soon(`${selector} can be clicked`, () => inside(tab, `(() => {
    const found = root?.querySelector(${JSON.stringify(selector)});
    if (!found?.checkVisibility() || found.disabled) return false;
    found.click();
    return true;
  })()`));
const write = (tab, field, text) => inside(tab, `Object.assign(root.querySelector("${field}"), { value: ${JSON.stringify(text)} }) && true`);

try {
  await cluster.start(options.kaiwa, folder);
  chrome = await Chrome.start(options.browser);
  const { seen } = await cluster.state();
  const desk = await chrome.open(`${seen.nodes.at(-1).api}/workspace#token=${cluster.agent}`);
  const click = (text, what = "body") =>
    soon(`${text} can be clicked`, () => desk.run(`(() => {
      const found = [...document.querySelectorAll(${JSON.stringify(`${what} button`)})].find((one) => one.textContent === ${JSON.stringify(text)} && one.checkVisibility());
      found?.click();
      return Boolean(found);
    })()`));
  const answer = async (text) => {
    await desk.run(`document.querySelector("#text").value = ${JSON.stringify(text)}`);
    await click("Send");
  };
  const atDesk = (text) => soon(`"${text}" in the agent workspace`, () => desk.run(`document.querySelector("#entries").innerText.includes(${JSON.stringify(text)})`));
  await click("Go online");
  await soon("the agent is available", async () => (await cluster.presence()) === "available");

  const shop = await chrome.open(`${cluster.page}/shop`);
  await soon("the launcher is shown", () => inside(shop, `root?.querySelector("#bubble").checkVisibility()`));
  const kept = await shop.run(`[document.cookie, localStorage.getItem(Object.keys(localStorage)[0]) ?? ""].join()`);
  if (kept.includes("token")) throw new Error(`a token was stored before the visitor started a chat: ${kept}`);
  await shop.look(options.shots && join(options.shots, "shop"));

  // The widget shows a proactive message once the cart total is high enough.
  await shop.run(`[...document.querySelectorAll("button")].find(({ textContent }) => textContent.includes("64")).click()`);
  await press(shop, "#invitation .text");
  await soon("the pre-chat form is shown", () => inside(shop, `root.querySelector("#start-form")?.checkVisibility()`));
  await has(shop, "You would wait less than a minute");
  await shop.look(options.shots && join(options.shots, "widget-begin"));
  await write(shop, "#start-text", "Please do. Is the paper green?");
  await inside(shop, `(root.querySelector("[name=topic]").value = "product")`);
  await press(shop, "#start-form .primary");
  await click("Accept", "#offers li");
  await desk.run(`document.querySelector("#list li")?.click()`);
  await atDesk("Is the paper green?");
  await answer("It is, with a red ribbon.");
  await has(shop, "with a red ribbon");

  // While the widget is minimized, the unread count survives a URL change and a reload.
  await shop.run(`document.querySelector("#cart-link").click()`);
  await press(shop, "#bubble");
  await answer("Or would you rather have blue?");
  await soon("the unread badge is shown", () => inside(shop, `root.querySelector(".badge").textContent === "1"`));
  await shop.run(`location.reload()`);
  await soon("the unread badge is shown after a reload", () => inside(shop, `root?.querySelector(".badge").textContent === "1"`).catch(() => false));
  await press(shop, "#bubble");
  await has(shop, "rather have blue");

  // The customer replies by clicking a choice.
  const { conversation } = (await until("the conversation is listed", 20000, () => cluster.conversation())).found;
  const rich = { text: "Shall we send it today?", choices: ["Today", "On Monday"], cards: [{ title: "Gift card", text: "€ 2" }] };
  const api = (await cluster.state()).seen.nodes.find(({ answers }) => answers).api;
  const epoch = (await cluster.ask(`/v1/conversations/${conversation}`, cluster.agent)).epoch;
  const sent = await fetch(`${api}/v1/conversations/${conversation}/messages`, {
    method: "POST",
    headers: { authorization: `Bearer ${cluster.agent}`, "content-type": "application/json" },
    body: JSON.stringify({ epoch, body: { text: JSON.stringify(rich), media_type: "application/vnd.kaiwa.rich+json" } }),
  });
  if (!sent.ok) throw new Error(await sent.text());
  await has(shop, "Gift card");
  await shop.look(options.shots && join(options.shots, "widget"));
  await press(shop, "#answers button");
  await atDesk("Today");
  await desk.look(options.shots && join(options.shots, "desk"));

  // Kill the leader during the conversation.
  const state = await cluster.state();
  const leader = state.seen.nodes.find(({ shards }) => shards.some(({ shard, role }) => shard === state.seen.tenant_shard && role === "leader"));
  await cluster.kill(leader.id);
  await write(shop, "#text", "Thank you!");
  await press(shop, "#compose .primary");
  const { ms } = await atDesk("Thank you!");
  await answer("You are welcome.");
  await has(shop, "You are welcome.");

  await press(shop, "#end");
  await press(shop, "#rating button[value='5']");
  await has(shop, "Thank you for your rating.");

  // When a visitor signs in to the shop, their conversation moves to the identified contact.
  await press(shop, "#again");
  await write(shop, "#start-text", "And a cup, please.");
  await press(shop, "#start-form .primary");
  await has(shop, "And a cup");
  const words = ["--tenant", cluster.admin.tenant, "--role", "customer", "--sub", "hana", "--kid", "demo", "--secret-env", "SECRET", "--origin", cluster.page];
  const env = { SECRET: readFileSync(join(folder, "demo/tenant.key"), "utf8").trim() };
  const hana = execFileSync(options.kaiwa, ["token", "issue", ...words], { env, encoding: "utf8" }).trim();
  await shop.run(`window.kaiwa.push(["identify", ${JSON.stringify(hana)}])`);
  await soon("the conversation belongs to Hana", async () => (await cluster.ask("/v1/me", hana))?.conversations.some(({ phase }) => phase !== "closed"));
  await has(shop, "And a cup");
  await shop.look();
  const demo = await chrome.open(cluster.page);
  await soon("the demo page is loaded", () => demo.run(`document.body?.innerText.includes("kill -9")`));
  await demo.look(options.shots && join(options.shots, "demo"));
  console.log(`the widget served a customer of the sample shop; a message took ${ms} ms after the leader was killed`);
} catch (error) {
  console.error(`FAILED  ${error.stack}\nlogs are in ${folder}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
