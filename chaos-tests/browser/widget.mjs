// The sample shop of `kaiwa demo`: a customer asks by the widget, Mia's colleague answers at the desk, and a node that leads is killed.
// README.md beside this file says how to run it.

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

/** What is inside the widget, in the page `tab`. */
const inside = (tab, expression) => tab.run(`((root) => ${expression})(document.querySelector("kaiwa-widget")?.shadowRoot)`);
const soon = (what, check) => until(what, 20000, check);
const has = (tab, text) => soon(`"${text}" in the chat`, () => inside(tab, `root?.querySelector("#page")?.innerText.includes(${JSON.stringify(text)})`));
const press = (tab, selector) =>
  soon(`${selector} can be pressed`, () => inside(tab, `(() => {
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
    soon(`${text} can be pressed`, () => desk.run(`(() => {
      const found = [...document.querySelectorAll(${JSON.stringify(`${what} button`)})].find((one) => one.textContent === ${JSON.stringify(text)} && one.checkVisibility());
      found?.click();
      return Boolean(found);
    })()`));
  const answer = async (text) => {
    await desk.run(`document.querySelector("#text").value = ${JSON.stringify(text)}`);
    await click("Send");
  };
  const atDesk = (text) => soon(`"${text}" at the desk`, () => desk.run(`document.querySelector("#entries").innerText.includes(${JSON.stringify(text)})`));
  await click("Sign in");
  await soon("somebody is there", async () => (await cluster.presence()) === "available");

  const shop = await chrome.open(`${cluster.page}/shop`);
  await soon("the button is there", () => inside(shop, `root?.querySelector("#bubble").checkVisibility()`));
  const kept = await shop.run(`[document.cookie, localStorage.getItem(Object.keys(localStorage)[0]) ?? ""].join()`);
  if (kept.includes("token")) throw new Error(`somebody who only looks is known: ${kept}`);
  await shop.look(options.shots && join(options.shots, "shop"));

  // It speaks first, when there is enough in the cart.
  await shop.run(`[...document.querySelectorAll("button")].find(({ textContent }) => textContent.includes("64")).click()`);
  await press(shop, "#invitation .text");
  await soon("the form", () => inside(shop, `root.querySelector("#start-form")?.checkVisibility()`));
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

  // The page's address changes, the page is loaded again, and the chat is closed meanwhile: what is new is counted.
  await shop.run(`document.querySelector("#cart-link").click()`);
  await press(shop, "#bubble");
  await answer("Or would you rather have blue?");
  await soon("the badge", () => inside(shop, `root.querySelector(".badge").textContent === "1"`));
  await shop.run(`location.reload()`);
  await soon("the badge after a reload", () => inside(shop, `root?.querySelector(".badge").textContent === "1"`).catch(() => false));
  await press(shop, "#bubble");
  await has(shop, "rather have blue");

  // One click answers.
  const { conversation } = await cluster.conversation();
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

  // The leader dies in mid-sentence.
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

  // Somebody signs in at the shop: what they have begun as a visitor goes on as theirs.
  await press(shop, "#again");
  await write(shop, "#start-text", "And a cup, please.");
  await press(shop, "#start-form .primary");
  await has(shop, "And a cup");
  const words = ["--tenant", cluster.admin.tenant, "--role", "customer", "--sub", "hana", "--kid", "demo", "--secret-env", "SECRET", "--origin", cluster.page];
  const env = { SECRET: readFileSync(join(folder, "demo/tenant.key"), "utf8").trim() };
  const hana = execFileSync(options.kaiwa, ["token", "issue", ...words], { env, encoding: "utf8" }).trim();
  await shop.run(`window.kaiwa.push(["identify", ${JSON.stringify(hana)}])`);
  await soon("it is Hana's", async () => (await cluster.ask("/v1/me", hana))?.conversations.some(({ phase }) => phase !== "closed"));
  await has(shop, "And a cup");
  await shop.look();
  const demo = await chrome.open(cluster.page);
  await soon("the page of the demo", () => demo.run(`document.body?.innerText.includes("kill -9")`));
  await demo.look(options.shots && join(options.shots, "demo"));
  console.log(`a customer of the sample shop was served by the widget; with the leader killed, a message took ${ms} ms`);
} catch (error) {
  console.error(`FAULT  ${error.stack}\n${folder} has the logs`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
