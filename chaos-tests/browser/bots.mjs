// Follows a question through a knowledge base article, a flow, a handoff to an agent and a summary. The leader is
// killed while the flow waits for input. The LLM is a stub with fixed responses; `counterparts/model.py` tests a real
// model.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { IN_WIDGET, play, shot, soon } from "./scene.mjs";

const shipped = (name) => readFileSync(new URL(`../../ops/bots/${name}.toml`, import.meta.url), "utf8");
const QUESTION = "Google Playで課金した分の返金はいつですか";
const TRANSLATED = { [QUESTION]: "When is my Google Play refund due?", "On Friday.": "金曜日です。", Parking: "駐車場", "Parking is free.": "駐車場は無料です。" };

function model([{ content: task }, { content: text }]) {
  if (task.startsWith("Classify")) return JSON.stringify({ intent: "billing", sentiment: text.includes("ひどい") ? "angry" : "neutral", "may leave": "yes", press: "no" });
  if (task.startsWith("Translate")) return TRANSLATED[text] ?? text;
  if (task.startsWith("Summarize")) return text.includes("金曜日") ? "The refund was promised for Friday." : "Asks when a refund comes.";
  return text.includes("5営業日") ? "5営業日以内に返金いたします。" : "?";
}

/** Acts as an author who reviews unanswered questions, writes and translates an article, and tests an edited flow. */
async function authors(scene, tenant) {
  const { url, key } = scene.cluster.admin;
  const tab = await scene.open(`${url}/admin#token=${key}`);
  await tab.sees("Articles", "nav");
  const goes = (to) => tab.run(`history.pushState(null, "", "?tenant=${tenant}&${to}"), dispatchEvent(new Event("popstate"))`);
  await goes("page=article");
  await tab.sees(QUESTION, "#unanswered");
  await goes("page=article&id=refunds");
  await tab.sees("1", "[data-metric=did_not_help]");
  await goes("page=article&id=");
  await tab.fills("[name=name]:not([readonly])", "parking");
  await tab.fills("[name='/title/0/value']", "Parking");
  await tab.fills("[name='/text/0/value']", "Parking is free.");
  await tab.hits("main button", "Translate");
  await tab.has("the translation is filled in", `${tab.$("[name='/text/1/value']")}.value === "駐車場は無料です。"`);
  await tab.hits("main button", "Save");
  await tab.has("the article is saved", tab.$("[name=name][readonly]"));
  await tab.writes("駐車できますか", "#question");
  await tab.sees("駐車場", "#found");
  await tab.look(shot("bots-author"));

  await goes("page=flow&id=answers");
  await tab.fills("[name='/steps/3/say/0/value']", "Ciao!");
  await tab.writes("where can I park", "#trial input[type=text]");
  await tab.sees("Parking is free.", "#trial");
  await tab.hits("#trial button", "Yes");
  await tab.sees("Ciao!", "#trial");
  await tab.sees("The conversation is closed.", "#trial");
  await tab.look(shot("bots-flow"));
  await tab.hits("main button", "Save");
  await tab.sees("Versions", "main");
}

await play("bots", async (scene) => {
  const { cluster } = scene;
  let page;
  const site = createServer(async (request, answer) => {
    if (request.method === "GET") return answer.setHeader("content-type", "text/html; charset=utf-8").end(page);
    const asked = await json(request).catch(() => null); // the calling node may have been killed
    return answer.end(JSON.stringify({ choices: [{ message: { content: asked && model(asked.messages) } }] }));
  }).listen(0, "127.0.0.1");
  await once(site, "listening");
  scene.after(() => site.close().closeAllConnections());
  const origin = `http://127.0.0.1:${site.address().port}`;
  const channels = "channels = { web_chat = { concurrent_max = 5 } }";
  const tenant = scene.load(`
    tenant = { name = "Bots" }
    queue = [{ name = "front", handoff_queue = "people" }, { name = "people" }, { name = "nobody" }]
    agent = [
      { name = "robo", queues = ["front"], attributes = { bot = true }, ${channels} },
      { name = "mia", queues = ["people"], ${channels} },
      { name = "sue", role = "supervisor", ${channels} },
    ]
    rule = [{ name = "labels", when = "trusted.language == 'ja' && attributes.intent == 'billing'", queues = ["front"] }]
    fallback = { queues = ["nobody"] }
    bot = [{ name = "robo", flow = "answers", handoff_queue = "people" }]
    widget = [{ name = "shop", origins = ["${origin}"], articles = true }]
    llm_provider = [{ name = "ours", url = "${origin}/v1", model = "stand-in" }]
    tag = [{ name = "may leave" }, { name = "press" }]
    [[assistant]]
    name = "ours"
    llm_provider = "ours"
    detect_language = true
    intents = { billing = "payments and refunds" }
    classification_timeout = "20s"
    negative_sentiment_priority = 8
    suggestions = true
    summaries = true
    tags = ["may leave", "press"]
    translation = true
    ${shipped("articles")}
    ${shipped("answers")}`);
  const tenants = await fetch(`${cluster.admin.url}/v1/admin/tenants`, { headers: { authorization: `Bearer ${cluster.admin.key}` } });
  const { shard } = (await tenants.json()).tenants.find(({ id }) => id === tenant);
  const nodes = async () => (await cluster.state()).seen.nodes;
  const leader = () => soon("the shard has a leader", async () => (await nodes()).find(({ shards }) => shards.some((one) => one.shard === shard && one.role === "leader")))
    .then(({ found }) => found);
  const sue = scene.token("supervisor", "sue");
  const conversation = async () => (await cluster.ask("/v1/conversations?order=asc", sue, 8000))?.conversations[0];

  page = `<!doctype html><html lang="ja"><meta name="viewport" content="width=device-width"><title>Shop</title><h1>Shop</h1>
    <script async src="${(await leader()).api}/widget.js" data-widget="${tenant}/shop"></script>`;
  const ann = await scene.open(origin, IN_WIDGET);
  await ann.hits("#bubble");
  await ann.fills("#start-text", QUESTION);
  await ann.hits("#articles summary", "返金の時期");
  await ann.sees("5営業日以内");
  await ann.look(shot("bots-article"));
  await ann.hits("#articles details[open] button", "いいえ");
  await ann.hits("#start-form .primary");
  await ann.sees("メールアドレスを教えてください");

  await authors(scene, tenant);

  const dead = await leader();
  await cluster.kill(dead.id);
  await ann.writes("ひどい");
  await ann.sees("メールアドレスの形式");
  await soon("negative sentiment raises the priority", async () => (await conversation())?.priority === 8);
  await ann.writes("ａｎｎ＠ｅｘａｍｐｌｅ．ｊｐです");
  await ann.sees("担当者に引き継ぎます");

  const mia = await scene.open(`${(await nodes()).find(({ id }) => id !== dead.id).api}/workspace#token=${scene.token("agent", "mia")}`);
  await mia.hits("#sign-in");
  await mia.hits("#offers .primary");
  for (const text of ["Asks when a refund comes.", "ann@example.jp", "detected by stand-in", "返金の時期"]) await mia.sees(text, "#person");
  await mia.sees(TRANSLATED[QUESTION], "#entries");
  await mia.hits("#entries summary", "Original");
  await mia.sees(QUESTION, "#entries");
  const drafted = (text) => mia.has(`the draft "${text}"`, `${mia.$("#text")}.value === ${JSON.stringify(text)}`);
  await mia.hits("#assist button", "Suggest a reply");
  await drafted("5営業日以内に返金いたします。");
  await mia.look(shot("bots-desk"));
  await mia.hits("#send");
  await mia.fills("#text", "On Friday.");
  await mia.hits("#translate");
  await drafted("金曜日です。");
  await mia.hits("#send");
  await mia.hits("#entries .mine summary", "Original");
  await mia.sees("On Friday.", "#entries");
  await ann.front();
  await ann.sees("金曜日です。");
  assert.equal(await ann.run(`${ann.$("#entries")}.querySelectorAll(".entry:not(.mine, .event)").length`), 5, "expected three messages from the bot and two from Mia, without duplicates");
  await mia.hits("#actions button", "Close");
  await soon("the final summary is stored", async () => (await conversation())?.attributes["staff.model_summary"] === "The refund was promised for Friday.");
  await soon("the model's tag is applied", async () => String((await conversation())?.tags) === "may leave");
  console.log("a question went through an article, a flow, a handoff and a summary, with a failover during the flow");
});
