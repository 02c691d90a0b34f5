// Answers a supervisor's typical questions in the dashboard, and prints the clicks and seconds that each one takes.
// Metrics on the pages are compared with the output of `kaiwa report` and with the day below, which the test plays
// with the node's clock set back to yesterday. Durations are in minutes.
//
//            queue    channel   arrived  answered   ended  waited  handled  rating  NPS  order
//   ann      support  web_chat  09:00    09:00 mia  09:10   0       10       5      10   € 40
//   bob      support  web_chat  09:00    09:10 mia  09:16  10        6       2       3
//   cleo     support  web_chat  09:00    abandoned  09:04   4
//   dora     sales    sms       09:00    09:00 ken  09:04   0        4       4       9 (today, through a survey link)
//   eve      sales    web_chat  14:00    14:00 ken  14:02   0        2

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeItNoon, options, play, rest, shot, soon, textMessagesTo } from "./scene.mjs";

const FAKETIME = readdirSync("/usr/lib").map((folder) => `/usr/lib/${folder}/faketime/libfaketimeMT.so.1`).find(existsSync);
if (!FAKETIME) throw new Error("libfaketime is required but not installed");

makeItNoon();
const yesterday = (hour, minute = 0) => new Date().setHours(hour - 24, minute, 0, 0);

const mugs = (site) => `
  [tenant]
  name = "Mugs"
  ${["support", "sales"].map((name) => `[[queue]]\nname = "${name}"\nauto_accept = true\nsla_threshold = "1m"\nreopen_window = "1h"`).join("\n")}
  [[agent]]
  name = "mia"
  queues = ["support"]
  channels = { web_chat = { concurrent_max = 1 } }
  disconnect_grace = "1d"
  [[agent]]
  name = "ken"
  queues = ["sales"]
  channels = { web_chat = { concurrent_max = 2 }, sms = { concurrent_max = 1 } }
  disconnect_grace = "1d"
  [[agent]]
  name = "sue"
  role = "supervisor"
  channels = { web_chat = { concurrent_max = 1 } }
  [[rule]]
  name = "prices"
  when = "attributes.topic == 'price'"
  queues = ["sales"]
  [fallback]
  queues = ["support"]
  ${textMessagesTo(site)}
  [[campaign]]
  name = "how was it"
  account = "sms"
  text = "How was it? {{ link }}"
  time_zone = "${process.env.TZ}"
  queue = "sales"
  [[survey]]
  name = "at once"
  queues = ["support"]
  questions = [{ name = "recommend", type = "nps" }]
  [[survey]]
  name = "next day"
  queues = ["sales"]
  questions = [{ name = "recommend", type = "nps" }, { name = "why" }]
  delayed = { after = "1d", campaign = "how was it" }
`;

/** Returns helpers that act as customers and agents through the REST API, and that set the node's clock. */
function people(scene) {
  const { cluster, folder } = scene;
  const ids = {};
  const as = (role, who, path, body) => rest(`${cluster.api}/v1${path}`, scene.token(role, who), body);
  const about = (who, what, body) => as("customer", who, `/conversations/${ids[who]}${what}`, body);
  const agent = (name, who, what, body = {}) => as("agent", name, `/conversations/${ids[who]}/${what}`, body);
  return {
    as, about, agent,
    /**
     * Restarts the node with its clock at Unix time `ms`, or the real time if `null`, and signs in the named agents.
     */
    async at(ms, ...there) {
      if (cluster.process?.kill("SIGKILL")) await once(cluster.process, "exit");
      const back = ms && { LD_PRELOAD: FAKETIME, FAKETIME: String(Math.ceil((ms - Date.now()) / 1000)), FAKETIME_DONT_FAKE_MONOTONIC: "1" };
      await cluster.startAlone(options.kaiwa, folder, { ...back, KAIWA_CLUSTER__SHARD_COUNT: "1", KAIWA_EGRESS__ALLOW: "127.0.0.1" });
      for (const name of there) await as("agent", name, "/me/sign-in", {});
    },
    async comes(who, topic, channel = "web_chat") {
      ids[who] = (await as("customer", who, "/conversations", { channel, attributes: { topic }, message: { text: `About the ${topic}.` } })).receipt.conversation;
    },
    async answers(name, who) {
      await soon(`${who} is assigned to ${name}`, async () => (await about(who, "")).phase === "assigned");
      await agent(name, who, "messages", { body: { text: "Gladly." } });
    },
    async ends(name, who, rating, recommend) {
      await agent(name, who, "close");
      await about(who, "/rating", rating);
      if (recommend) await rest(`${cluster.api}/v1/surveys/${(await about(who, "/survey")).survey.token}`, "", { answers: { recommend } });
    },
  };
}

async function liveTheDay(scene, { as, about, agent, at, comes, answers, ends }, site) {
  const both = ["mia", "ken"];
  await at(yesterday(9));
  const tenant = scene.load(mugs(site));
  const admin = (path, body) => rest(`${scene.cluster.admin.url}/v1/admin/tenants/${tenant}${path}`, scene.cluster.admin.key, body);
  for (const name of both) await as("agent", name, "/me/sign-in", {});
  await comes("ann", "delivery").then(() => answers("mia", "ann"));
  await comes("bob", "refund").then(() => comes("cleo", "delivery"));
  await comes("dora", "price", "sms").then(() => answers("ken", "dora"));
  await at(yesterday(9, 4), ...both);
  await about("cleo", "/close", {});
  await ends("ken", "dora", { rating: 4 });
  await at(yesterday(9, 10), ...both);
  await ends("mia", "ann", { rating: 5, comment: "Quick and kind." }, 10);
  await answers("mia", "bob");
  await at(yesterday(9, 16), ...both);
  await ends("mia", "bob", { rating: 2, comment: "Ten minutes for a refund!" }, 3);
  await at(yesterday(14), ...both);
  await comes("eve", "price").then(() => answers("ken", "eve"));
  await at(yesterday(14, 2), ...both);
  await agent("ken", "eve", "close");
  await admin("/contacts/ann/orders", { id: "A7", total: 40, currency: "EUR" });
  // Eve's survey is not due yet, because her conversation ended less than a day ago.
  await admin("/contacts", { customers: ["dora", "eve"].map((customer, at) => ({ customer, update: { add_addresses: [{ channel: "sms", address: `+8190000${at}` }] } })) });
  for (const name of both) await as("agent", name, "/me/sign-out", {});
}

const seconds = (text) => text.split(":").reduce((sum, part) => sum * 60 + Number(part), 0);

/**
 * Asserts that each metric on the page matches the CLI output to the displayed precision, and matches the
 * hand-calculated value. Hand-calculated durations are in minutes, and ratios are in percent.
 */
function agree(shown, printed, byHand) {
  for (const [name, reckoned] of Object.entries(byHand)) {
    const [text, told] = [shown[name], `${name}: ${shown[name]} on the page, ${printed[name]} from the CLI, ${reckoned} expected`];
    if (name.endsWith("_ms")) assert.ok(seconds(text) === Math.round(printed[name] / 1000) && Math.round(seconds(text) / 60) === reckoned, told);
    else assert.ok(parseFloat(text) === reckoned && Number((printed[name] * (text.endsWith("%") ? 100 : 1)).toFixed(1)) === reckoned, told);
  }
}

await play("supervisor", async (scene) => {
  const { cluster, folder } = scene;
  const [they, texts] = [people(scene), []];
  await liveTheDay(scene, they, await scene.site((_, body) => void texts.push(JSON.parse(body))));
  assert.deepEqual(texts, []);

  // Return to the real time. The agents need open workspaces, or they would be marked as disconnected.
  await they.at(null);
  for (const name of ["mia", "ken"]) await scene.open(`${cluster.api}/workspace#token=${scene.token("agent", name)}`).then((desk) => desk.hits("#sign-in"));
  await soon("dora receives the survey", () => texts.length);
  await they.at(null, "mia", "ken");
  const dora = await scene.open(/http\S+/.exec(texts[0].text)[0]);
  await dora.hits("[value='9']");
  await dora.fills("textarea", "A fair price.");
  await dora.look(shot("survey"));
  await dora.hits("button");
  await dora.sees("Thank you", "main");
  await they.comes("finn", "delivery").then(() => they.answers("mia", "finn"));
  await they.comes("gus", "refund").then(() => they.comes("hal", "refund"));

  const sue = await scene.open(`${cluster.api}/console#token=${scene.token("supervisor", "sue")}`);
  const asks = (what, does) => scene.task("supervisor", sue, what, does);
  const settled = () => sue.has("the page is ready", `!${sue.$("main")}.inert`);
  const goes = (page) => sue.hits("nav a", page).then(() => sue.sees(page, "main h1"));
  const turns = (to) => sue.hits(".tabs button", to).then(settled);
  const metricsOf = (root) => `Object.fromEntries([...${root}.querySelectorAll("[data-metric]")].map((one) => [one.dataset.metric, one.textContent]))`;
  const totals = () => sue.run(metricsOf(sue.$(".tiles")));
  const line = (name, where = "main") => sue.run(metricsOf(`[...document.querySelectorAll("${where} tbody tr")].find((one) => one.firstChild.textContent === "${name}")`));
  const [from, to] = [yesterday(0), yesterday(24)].map((ms) => new Date(ms).toISOString());
  const report = (by, format = "json") => scene.kaiwa("report", "--tenant", "Mugs", "--from", from, "--to", to, "--by", by, "--format", format);
  const printed = Object.fromEntries(["tenant", "queue", "agent", "channel"].flatMap((by) => JSON.parse(report(by)).rows).map((row) => [row.name ?? row.channel ?? "all", row]));

  await asks("how many customers are waiting, and in which queues?", async () => {
    await sue.sees("hal", "#longest");
    const live = JSON.parse(scene.kaiwa("report", "--tenant", "Mugs", "--live", "--format", "json")).queues.find(({ row }) => row.name === "support");
    agree(await line("support", "#queues"), live.waiting[0], { waiting: 2 });
  });
  await asks("which agents are available?", () => sue.sees("ken", ".agents .free").then(() => sue.sees("mia", ".agents .busy")));
  await sue.look(shot("wallboard"));
  await asks("why is this customer waiting?", () => sue.hits("#longest tbody button", "gus").then(() => sue.sees("No agent can take the conversation now", "#why")));
  await asks("why is that agent not eligible?", () => sue.hits("dialog button", "ken").then(() => sue.has("the reason is shown", `/ken .*support/.test(${sue.$("#why-not")}.innerText)`)));
  await sue.look(shot("why"));
  await asks("can I assign the conversation to that agent anyway?", () => sue.hits("dialog button", "Give it to ken").then(() => sue.sees("Busy 2", "#presences")));
  await sue.hits(".agents button", "mia").then(() => sue.hits("dialog tbody button", "finn")).then(() => sue.sees("Monitor", "dialog a"));
  const desk = await scene.open(`${await sue.run(`${sue.$("dialog a")}.href`)}#token=${scene.token("supervisor", "sue")}`);
  await desk.sees("About the delivery.", "#entries");
  await sue.run(`document.querySelectorAll("dialog").forEach((one) => one.close())`);

  await asks("what was yesterday's service level?", async () => {
    await goes("Reports").then(() => turns("Yesterday"));
    agree(await totals(), printed.all, { offered: 5, answered: 4, abandoned: 1, service_level: 60, wait_max_ms: 10, satisfaction: 66.7 });
  });
  await asks("which queue had abandoned conversations?", async () => {
    agree(await line("support"), printed.support, { offered: 3, abandoned: 1, service_level: 33.3, average_speed_of_answer_ms: 5, first_reply_ms: 5, full_resolution_ms: 13 });
    agree(await line("sales"), printed.sales, { offered: 2, abandoned: 0, service_level: 100 });
  });
  await sue.run(`${sue.$(".panel:has(.plot)")}.point(9)`);
  assert.match(await sue.reads(".legend"), /Answered 3\s+Abandoned 1\s+09:00/);
  await sue.look(shot("reports"));
  await asks("how many conversations arrived on each channel?", async () => {
    await turns("Channel");
    agree(await line("sms"), printed.sms, { offered: 1 });
    agree(await line("web_chat"), printed.web_chat, { offered: 4 });
  });
  await asks("what is each agent's handling time?", async () => {
    await turns("Agent");
    agree(await line("mia"), printed.mia, { handled: 2, average_handling_time_ms: 8, handling_ms: 16, satisfaction: 50 });
    agree(await line("ken"), printed.ken, { handled: 2, average_handling_time_ms: 3, satisfaction: 100 });
  });
  await scene.chrome.ask("Browser.setDownloadBehavior", { behavior: "allow", downloadPath: folder });
  await asks("can I export the report as CSV?", async () => {
    await sue.hits("button", "CSV");
    const csv = report("agent", "csv");
    await soon("the downloaded CSV matches the CLI output", () => readdirSync(folder).some((name) => name.endsWith(".csv") && readFileSync(join(folder, name), "utf8").trim() === csv));
  });
  await asks("how is the service level calculated?", () => sue.hits("button", "What it means").then(() => sue.sees("answered_within / (answered + abandoned - abandoned_within)", "dialog")));
  await sue.press("Escape");
  await sue.hits("button", "By command");
  assert.equal(scene.kaiwa(...(await sue.reads("dialog pre")).split(" ").slice(1)), report("agent", "table"));
  await sue.press("Escape");

  await asks("when were the most customers waiting?", async () => {
    await goes("A day again").then(() => turns("Yesterday"));
    assert.equal(await sue.reads("#clock"), "09:00");
    assert.equal((await line("support")).waiting, "2");
  });
  await sue.look(shot("day"));
  await sue.hits("button", "Play");
  await soon("the queue is empty", async () => (await totals()).waiting === "0");
  await asks("what caused the longest wait?", async () => {
    await sue.hits("#longest tbody button");
    assert.equal(await sue.reads("dialog h2"), "bob");
    assert.match(await sue.reads("#why"), /up to 2 waited in this queue and 1 were served.*\nmia was chosen from 1 member/);
  });
  await sue.press("Escape");

  await asks("how satisfied are customers, and do they buy?", async () => {
    await goes("Voice of the customer");
    // NPS: two promoters and one detractor. Conversion: one of five answered customers, including finn.
    assert.deepEqual(await totals(), { satisfaction: "66.7%", ratings: "3", nps: "33", nps_answers: "3", conversion: "20%", orders: "1", revenue: "€40.00" });
    await sue.sees("A fair price.", ".quotes");
  });
  await sue.look(shot("feedback"));
  await asks("which topic has the worst feedback, and why?", async () => {
    await turns("Topic");
    assert.deepEqual([(await line("refund")).nps, (await line("price")).nps], ["-100", "100"]);
    await sue.hits("tbody button", "refund").then(settled);
    assert.match(await sue.reads(".quotes"), /^Comment: Ten minutes for a refund!\s+2 ★ · support · mia[^\n]*$/);
  });

  const rule = "attributes.topic in ['price', 'refund']";
  await asks("what if the sales queue handled refunds?", async () => {
    await goes("Compare policies").then(() => turns("Yesterday"));
    await sue.chooses("[name=part]", "Rules");
    await sue.replaces("[name='/0/when']", rule);
    await sue.hits("main .primary");
    await sue.sees("All queues", "#compared");
  });
  const [trace, other] = ["trace.json", "other.toml"].map((name) => join(folder, name));
  scene.kaiwa("replay", "export", "--tenant", "Mugs", "--from", from, "--to", to, "--out", trace);
  writeFileSync(other, scene.kaiwa("policy", "show", "--tenant", "Mugs").replace("attributes.topic == 'price'", rule));
  const [, a, b] = JSON.parse(scene.kaiwa("replay", "run", trace, "--policy", other, "--json")).map(({ all }) => all);
  const [level, longest] = [await line("Service level"), await line("Longest wait")];
  agree(level, { a: a.within_target / a.offered, b: b.within_target / b.offered }, { a: 60, b: 80 });
  agree({ a_ms: longest.a, b_ms: longest.b }, { a_ms: a.longest_ms, b_ms: b.longest_ms }, { a_ms: 10, b_ms: 4 });
  await sue.look(shot("compare"));

  assert.deepEqual(texts.map((text) => text.to), ["+81900000"], "dora must receive exactly one survey despite the restart");
  console.table(scene.tasks);
}, { demo: false });
