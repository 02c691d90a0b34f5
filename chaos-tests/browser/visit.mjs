// Tests the widget on a third-party site. Covers a closed shop, no available agents, two tabs, a clock that is set
// back, and the failure of the node that serves both customer and agent. The agent then handles two chats side by side.

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { IN_WIDGET, play, shot, soon } from "./scene.mjs";

const NOT_TODAY = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"][(new Date().getUTCDay() + 3) % 7];
const mugs = (days, origin) => `
  [tenant]
  name = "Mugs"
  [[calendar]]
  name = "office"
  time_zone = "UTC"
  weekly = { ${days} = "00:00-24:00" }
  [[queue]]
  name = "front"
  calendar = "office"
  when_closed = "wait"
  [[queue]]
  name = "wholesale"
  greeting = "We have your message."
  [[queue]]
  name = "returns"
  [[agent]]
  name = "mia"
  queues = ["front", "wholesale"]
  channels = { web_chat = { concurrent_max = 5 }, pigeon = { concurrent_max = 5 } }
  disconnect_grace = "1m"
  [[rule]]
  name = "many, in German"
  when = "attributes.mugs >= 100 && attributes.language == 'de'"
  queues = ["wholesale"]
  [[rule]]
  name = "returns"
  when = "customer == 'cleo'"
  queues = ["returns"]
  [fallback]
  queues = ["front"]
  [[canned_response]]
  name = "the way"
  text = "Our shop"
  location = "35.6812, 139.7671"
  [[widget]]
  name = "always"
  origins = ["*"]
  visibility = "always"
  color = "#663399"
  fields = [{ name = "mugs", label = { en = "How many?" }, type = "number" }]
  [[widget]]
  name = "staffed"
  origins = ["*"]
  visibility = "staffed"
  proactive_messages = [
    { text = { en = "Another page" }, page = "/other", after_s = 0 },
    { text = { en = "An old friend" }, visits = 3, after_s = 0 },
    { text = { en = "A long look" }, after_s = 600 },
    { text = { en = "Welcome back" }, page = "/cart*", visits = 2, after_s = 1 },
  ]
  [[secret]]
  name = "pigeon"
  value = "the-gateway-secret"
  [[channel]]
  name = "pigeon"
  channel = "pigeon"
  [channel.http]
  secrets = { key = "pigeon" }
  signature = { header = "?key", algorithm = "secret", secret = "key" }
  window_hours = 24
  receive = { id = "event.text", from = "event.from", text = "event.text" }
  send = { url = "'${origin}/pigeon'", body = "{'to': to, 'text': text}", sms = true }
  [[integration]]
  name = "orders"
  lookup = { url = "'${origin}/orders'", cards = "answer" }
`;

await play("visit", async (scene) => {
  const { chrome, cluster, folder } = scene;
  const site = createServer();
  scene.after(() => site.close());
  await new Promise((done) => site.listen(0, "127.0.0.1", done));
  const origin = `http://127.0.0.1:${site.address().port}`;
  const tenant = scene.load(mugs(NOT_TODAY, origin));
  const { nodes } = (await cluster.state()).seen;
  const [other, home] = nodes;
  const post = async (path, bearer, said) => {
    const headers = { authorization: `Bearer ${bearer}`, "content-type": "application/json" };
    const answer = await fetch(other.api + path, { method: "POST", headers, body: JSON.stringify(said) });
    assert.ok(answer.ok, await answer.text());
  };
  const all = nodes.map(({ api }) => api).join(" ");
  site.on("request", ({ url }, answer) => {
    if (url === "/orders") return answer.end(JSON.stringify([{ title: "Order A7", text: "on its way" }]));
    answer.setHeader("content-type", "text/html");
    answer.setHeader("content-security-policy", `default-src 'none'; script-src ${all}; connect-src ${all} ${all.replaceAll("http", "ws")}; img-src 'self' ${all}`);
    const widget = url === "/elsewhere" ? "" : `<script async src="${home.api}/widget.js" data-widget="${tenant}${url}"></script>`;
    return answer.end(`<!doctype html><html lang="en"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Mugs</title><h1>Mugs</h1>${widget}`);
  });
  const visit = async (widget) => {
    const tab = await scene.open(`${origin}/${widget}`, IN_WIDGET);
    await tab.has("the widget is loaded", `${tab.$("#bubble")}.ariaLabel`);
    return tab;
  };

  // Outside business hours, one widget is hidden. The other shows that the shop is closed and accepts a message.
  const shy = await visit("staffed");
  assert.equal(await shy.run(`${shy.$("#bubble")}.checkVisibility()`), false);
  const [second, ann] = [await visit("always"), await visit("always")];
  assert.equal(await ann.run(`getComputedStyle(${ann.$("#bubble")}).backgroundColor`), "rgb(102, 51, 153)");
  const shifts = `(() => { const all = new PerformanceObserver(() => {}); all.observe({ type: "layout-shift", buffered: true }); return all.takeRecords().length; })()`;
  assert.equal(await ann.run(shifts), 0, "the widget caused a layout shift");
  await ann.run(`window.heard = new Set(); kaiwa.push(...["open", "entry"].map((event) => ["on", event, () => heard.add(event)]), ["open"])`);
  await ann.sees("We are closed");
  await ann.look(shot("closed"));
  await ann.fills("[name=mugs]", "120");
  await ann.run(`(${ann.$("#start-language")}).value = "de"`);
  await ann.fills("#start-text", "Do you have so many?");
  await ann.hits("#start-form .primary");
  await ann.sees("We have your message.");
  await ann.sees("You are number 1");
  assert.deepEqual(await ann.run("[[...heard], document.cookie]"), [["open", "entry"], ""]);

  // A tab that was already open shares the visitor's conversation.
  await second.hits("#bubble");
  await second.sees("Do you have so many?");

  // The shop opens. The routing rules have matched the numeric pre-chat field and the language.
  scene.load(mugs("mon-sun", origin));
  const agent = scene.token("agent", "mia");
  const mia = await scene.open(`${home.api}/workspace#token=${agent}`);
  await mia.sees("mia", "#title");
  await mia.run(`window.tones = 0; OscillatorNode.prototype.start = () => (tones += 1); true`);
  await mia.hits("#sign-in");
  await mia.sees("wholesale", "#offers");
  await mia.has("the offer has a sound and a countdown", `tones > 0 && ${mia.$("#offers progress")}.value < 0.99`);
  await mia.hits("#offers .primary");
  await mia.sees("Do you have so many?", "#entries");
  await mia.sees("120", "#person");
  await mia.sees("Order A7", "#person");
  const [{ conversation }] = (await cluster.ask("/v1/me", agent)).conversations;

  // A returning visitor gets a proactive message on the cart page of a single-page app. Nodes cache the widget's
  // availability for a few seconds, so wait for it first.
  await soon("the widget is reported as staffed", async () => (await (await fetch(`${home.api}/v1/widgets/${tenant}/staffed`)).json()).availability.staffed);
  await shy.run(`localStorage.setItem("kaiwa:${tenant}/staffed", JSON.stringify({ visits: 1, lastMs: 0 }))`);
  const again = await visit("staffed");
  await again.run(`history.pushState(null, "", "/cart/7")`);
  await again.sees("Welcome back", "#invitation");

  // A customer who navigates away is marked as absent, and sees the missed messages on returning.
  for (const tab of [second, ann]) await tab.front().then(() => tab.run(`location.href = "/elsewhere"`));
  await soon("the customer is marked as absent", async () => (await cluster.ask(`/v1/conversations/${conversation}`, agent))?.customer_present === false);
  await mia.writes("We have.");
  await ann.front();
  await ann.run("history.back()");
  await ann.has("the widget is loaded", `${ann.$("#bubble")}.ariaLabel`);
  await ann.run(`kaiwa.push(["open"])`);
  await ann.sees("We have.");

  // Set both pages' clocks back and kill the node that served them. The rest of the test runs without that node.
  for (const tab of [ann, mia]) await tab.run(`{ const { now } = Date; Date.now = () => now() - 3600000; } true`);
  await cluster.kill(home.id);
  await ann.writes("Are you still there?");
  await mia.sees("Are you still there?", "#entries");
  await mia.fills("#text", "I am.");
  await ann.sees("The agent is writing");
  await ann.has("the customer sees a read receipt", `${ann.$("#entries")}.lastChild.innerText.endsWith("read")`);
  await mia.press("Enter");
  await ann.sees("I am.");

  // The Enter key that confirms an IME composition must not send the message. Chromium and Safari report it
  // differently.
  await ann.fills("#text", "青");
  await mia.has("the agent sees a read receipt", `${mia.$("#entries")}.lastChild.innerText.endsWith("read")`);
  for (const how of ["isComposing: true", "keyCode: 229"]) {
    await ann.run(`${ann.$("#text")}.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", ${how} }))`);
  }
  await ann.type("がいいです");
  await ann.press("Enter");
  await mia.sees("青がいいです", "#entries");

  // Simulate a phone whose keyboard covers half of the screen.
  await ann.front();
  await ann.attached(async (ask) => {
    await ask("Emulation.setDeviceMetricsOverride", { width: 360, height: 380, deviceScaleFactor: 1, mobile: true });
    const expression = `({ height: innerHeight, seen: visualViewport.height, page: document.visibilityState,
      places: [${ann.$("#panel")}, ${ann.$("#text")}, ${ann.$("#entries")}.lastChild].map((one) => one.getBoundingClientRect()).map(({ top, bottom }) => [top, bottom]) })`;
    let now;
    await soon("the input and the last message are visible", async () => {
      await ask("Page.captureScreenshot"); // forces a paint, which applies the new size in a headless browser
      now = (await ask("Runtime.evaluate", { expression, returnByValue: true })).result.value;
      return now.height === 380 && now.places.every(([top, bottom]) => top >= 0 && bottom <= 380);
    }).catch((error) => Promise.reject(new Error(`${error.message}: ${JSON.stringify(now)}`)));
    await ask("Emulation.clearDeviceMetricsOverride");
  });

  // Test a form, a location, file uploads and the transcript download.
  const form = JSON.stringify({ text: "Where to?", form: [{ name: "street", label: "Street" }] });
  await post(`/v1/conversations/${conversation}/messages`, agent, { body: { text: form, media_type: "application/vnd.kaiwa.rich+json" } });
  await ann.writes("Long Lane 7", "#answers input");
  await mia.sees("Street: Long Lane 7", "#entries");
  await mia.hits("#canned");
  await mia.hits("#choices li", "the way");
  await mia.hits("#send");
  await ann.sees("Our shop\n35.6812, 139.7671");
  const carrying = (name) => `((data) => (data.items.add(new File(["1, 2"], "${name}")), data))(new DataTransfer())`;
  const drops = (tab, name) => tab.run(`${tab.$("#talk")}.dispatchEvent(new DragEvent("drop", { dataTransfer: ${carrying(name)} }))`);
  await drops(ann, "dropped.txt");
  await mia.has("the file link is shown", `${mia.$("#entries .file[href]")}.innerText.includes("dropped.txt")`);
  await drops(mia, "prices.txt");
  await ann.sees("prices.txt");
  // The native file picker cannot be automated, so stub it.
  await ann.run(`HTMLInputElement.prototype.click = function () { this.files = ${carrying("chosen.txt")}.files; this.dispatchEvent(new Event("change")); }; true`);
  await ann.hits("#file");
  await mia.sees("chosen.txt", "#entries");
  await chrome.ask("Browser.setDownloadBehavior", { behavior: "allow", downloadPath: folder });
  await ann.hits("#save");
  const saved = join(folder, "chat.txt");
  await soon("the transcript is saved", () => existsSync(saved) && readFileSync(saved, "utf8").includes("Long Lane 7"));

  // With two chats side by side, each reply goes to the right customer.
  const bob = await scene.open(`${other.api}/chat#token=${scene.token("customer", "bob")}`);
  await bob.fills("#start-text", "Is the blue mug back?");
  await bob.hits("#start-form .primary");
  await mia.hits("#offers .primary");
  await mia.hits("#actions button", "Keep in sight");
  await mia.hits("#list li", "bob");
  await mia.sees("blue mug", "#entries");
  await ann.writes("When do they come?");
  await mia.sees("When do they come?", "#columns");
  await mia.writes("On Monday.", "#columns textarea");
  await mia.writes("Since this morning.");
  await ann.sees("On Monday.");
  await bob.sees("Since this morning.");
  await mia.look(shot("side-by-side"));
  await ann.look(shot("visit"));

  // The transfer dialog shows each queue's wait time.
  await post("/v1/conversations", scene.token("customer", "cleo"), { message: { text: "It is broken." } });
  await mia.hits("#actions button", "Transfer");
  await mia.sees("1 waiting, for up to 1 min", "#choices");
  await mia.press("Escape");

  // A courier joins as an external participant, and a customer on the same channel appears in the agent's list.
  const pigeon = (from, text) => post(`/v1/channels/${tenant}/pigeon?key=the-gateway-secret`, "", { from, text });
  await mia.hits("#actions button", "Bring in");
  await mia.fills("#bring-in input[maxlength='32']", "driver");
  await mia.writes("Driver@Parcels.example", "#bring-in input[maxlength='254']");
  await mia.sees("driver", "#participants");
  await pigeon("driver@parcels.example", "I am at the door.");
  await bob.sees("I am at the door.");
  await pigeon("dora", "Are you open?");
  await mia.hits("#offers .primary");
  await mia.hits("#list li", "dora · pigeon");
  await mia.sees("until", "#state");
  await mia.fills("#text", "We are. ".repeat(25));
  await mia.sees("2 text messages", "#parts");
  await mia.look(shot("channel"));
  await mia.run(`{ const { now } = Date; Date.now = () => now() + 25 * 3600000; } dispatchEvent(new Event("focus")); new Promise((done) =>
    setTimeout(() => done(${mia.$("#send")}.hidden), 31))`).then((hidden) => assert.ok(hidden, "the send button must be hidden after the 24-hour reply window"));
  console.log("a visitor was served despite a closed shop, two tabs, navigation and a node failure; two chats worked side by side");
});
