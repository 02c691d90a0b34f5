// Tests a handoff from a bot to an agent, and conversations with several participants. A colleague consults, joins and
// takes over. A supervisor monitors, whispers and barges in.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

const SECRET = "a secret that is long enough for everybody here";
const channels = "channels = { web_chat = { concurrent_max = 5 } }";
const SHOP = `
  [tenant]
  name = "Company"
  [[queue]]
  name = "front"
  handoff_queue = "people"
  [[queue]]
  name = "people"
  [[agent]]
  name = "robo"
  queues = ["front", "people"]
  attributes = { bot = true }
  ${channels}
  [[agent]]
  name = "mia"
  queues = ["people"]
  ${channels}
  [[agent]]
  name = "ken"
  ${channels}
  [[agent]]
  name = "sue"
  role = "supervisor"
  ${channels}
  [fallback]
  queues = ["front"]
  [[key]]
  kid = "company"
  algorithm = "HS256"
  secret = "${SECRET}"
`;

const folder = mkdtempSync(join(tmpdir(), "kaiwa-company-"));
const cluster = new Cluster();
let chrome;
let bot = { stop() {} };

/** Runs a minimal bot on the REST API that accepts every offer and sends a fixed reply. */
function works(nodes, token) {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const ask = async (path, body) => {
    const answer = await fetch(`${nodes[0]}${path}`, { headers, ...(body ? { method: "POST", body: JSON.stringify(body) } : {}) }).catch(() => null);
    if (!answer) nodes.push(nodes.shift()); // use the next node for the next request
    return answer?.ok ? answer.json() : {};
  };
  let goesOn = true;
  const run = async () => {
    await ask("/v1/me/sign-in", {});
    while (goesOn) {
      for (const { conversation, phase, epoch } of (await ask("/v1/me")).conversations ?? []) {
        if (phase !== "offered") continue;
        await ask(`/v1/conversations/${conversation}/offer/accept`, { epoch });
        await ask(`/v1/conversations/${conversation}/messages`, { body: { text: "I am Robo. Our shop opens at ten." } });
      }
      await pause(200);
    }
  };
  run().catch((error) => goesOn && console.error(error));
  return { stop: () => (goesOn = false) };
}

try {
  await cluster.start(options.kaiwa, folder);
  const file = join(folder, "company.toml");
  writeFileSync(file, SHOP);
  const env = { ...process.env, KAIWA_ADMIN_KEY: cluster.admin.key, SECRET };
  const kaiwa = (...words) => execFileSync(options.kaiwa, words, { env, encoding: "utf8" }).trim();
  const tenant = /ten_\w+/.exec(kaiwa("tenant", "load", file, "--admin", cluster.admin.url))[0];
  const token = (role, sub) => kaiwa("token", "issue", "--tenant", tenant, "--role", role, "--sub", sub, "--kid", "company", "--secret-env", "SECRET");
  const api = (await cluster.state()).seen.nodes.map((node) => node.api);
  bot = works([...api], token("agent", "robo"));

  chrome = await Chrome.start(options.browser);
  const person = async (role, name, node, page = "workspace") => {
    const tab = await chrome.open(`${node}/${page}#token=${token(role, name)}`);
    const button = (text, among) => `[...document.querySelectorAll(${JSON.stringify(`${among} button`)})].find((one) => one.textContent.trim() === ${JSON.stringify(text)} && one.checkVisibility())`;
    const option = (text) => `[...document.querySelectorAll("#choices li")].find((one) => one.firstChild.textContent.startsWith(${JSON.stringify(text)}))`;
    return Object.assign(tab, {
      sees: (text) => until(`${name} sees "${text}"`, 20000, () => tab.run(`document.querySelector("#page").innerText.includes(${JSON.stringify(text)})`)),
      // Another tab may be in the foreground.
      does: (text, among = "main") => tab.front().then(() => tab.click(button(text, among))),
      chooses: (text) => tab.click(option(text)),
      writes: async (text, how) => {
        await tab.front();
        await tab.click(`document.querySelector("#text")`);
        await tab.type(text);
        await (how ? tab.click(button(how, "#compose")) : tab.press("Enter"));
      },
    });
  };
  const [mia, ken, sue] = [await person("agent", "mia", api[0]), await person("agent", "ken", api[1]), await person("supervisor", "sue", api[2])];
  for (const desk of [mia, ken, sue]) await desk.does("Go online");

  const ann = await person("customer", "ann", api[1], "chat");
  await ann.click(`document.querySelector("#start-text")`);
  await ann.type("My parcel is torn.");
  await ann.does("Start chat");
  await ann.sees("I am Robo");
  await ann.does("Talk to a person");
  await mia.does("Accept", "#offers");
  await mia.sees("I am Robo"); // the agent sees the bot's messages
  await mia.writes("I am sorry, Ann. I am Mia.");
  await ann.sees("I am Mia");
  if (await ann.run(`document.querySelector("#person").checkVisibility()`)) throw new Error("the chat still offers a handoff after a human agent has accepted");

  // A colleague consults privately and then joins the conversation.
  await mia.does("Consult");
  await mia.chooses("ken");
  await ken.does("Join", "#offers");
  await ken.sees("torn");
  await ken.writes("Offer her a new one.", "Whisper");
  await mia.sees("Offer her a new one");
  await mia.does("Ask in");
  await mia.chooses("ken");
  await ken.sees("you take part");
  await ken.writes("Ken here, I send you a new one.");
  await ann.sees("I send you a new one");

  // A supervisor monitors, whispers and barges in. The leader is killed before the barge-in.
  await sue.front();
  await sue.click(`document.querySelector("#all-list li")`);
  await sue.sees("you monitor");
  await sue.does("Whisper in");
  await sue.writes("Well done, both.", "Whisper");
  await mia.sees("Well done, both");
  const tenants = await fetch(`${cluster.admin.url}/v1/admin/tenants`, { headers: { authorization: `Bearer ${cluster.admin.key}` } });
  const { shard } = (await tenants.json()).tenants.find(({ id }) => id === tenant);
  const state = await cluster.state();
  const leader = state.seen.nodes.find(({ shards }) => shards.some((one) => one.shard === shard && one.role === "leader"));
  const moved = await sue.run(`(() => {
    const [banner, top] = [document.querySelector("#banner"), () => document.querySelector("#actions").getBoundingClientRect().top];
    const before = top();
    banner.hidden = false;
    const moved = top() - before;
    banner.hidden = true;
    return moved;
  })()`);
  if (moved) throw new Error(`the connection banner shifts the buttons by ${moved} px`);
  await cluster.kill(leader.id);
  await sue.does("Barge in");
  await sue.sees("you take part from above");
  await sue.writes("Sue here: the parcel is on us.");
  await ann.sees("the parcel is on us");
  if (await ann.run(`/Offer her|Well done/.test(document.body.innerText)`)) throw new Error("whispers are visible to the customer");

  await mia.does("Hand over", "#participants");
  await ken.sees("assigned");
  await ken.writes("Bye, Ann!");
  await ann.sees("Bye, Ann!");
  await sue.look(options.shots && join(options.shots, "company"));
  console.log("a bot handed off to an agent, and a colleague and a supervisor took part across a failover");
} catch (error) {
  console.error(`FAILED  ${error.stack}\nlogs are in ${folder}`);
  process.exitCode = 1;
} finally {
  bot.stop();
  await chrome?.stop();
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
