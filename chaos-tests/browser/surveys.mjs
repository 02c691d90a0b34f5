// Kills the leader while delayed surveys are being sent. Each customer must receive exactly one invitation, with a
// working link.

import assert from "node:assert/strict";
import { makeItNoon, play, rest, soon, textMessagesTo } from "./scene.mjs";

const CUSTOMERS = ["ann", "bob", "cleo", "dora", "eve", "finn", "gus", "hal"];

// The campaign text has no placeholder for the link, and the redaction rule matches the link's token.
const mugs = (site, later) => `
  [tenant]
  name = "Mugs"
  [[queue]]
  name = "support"
  auto_accept = true
  [[agent]]
  name = "mia"
  queues = ["support"]
  role = "supervisor"
  channels = { web_chat = { concurrent_max = 9 }, sms = { concurrent_max = 1 } }
  [[redaction_rule]]
  name = "keys"
  pattern = '[A-Za-z0-9_-]{32,}'
  ${textMessagesTo(site)}
  [[campaign]]
  name = "how was it"
  account = "sms"
  text = "How was it, {{ name }}?"
  time_zone = "${process.env.TZ}"
  queue = "support"
  per_minute_max = 200
  [[survey]]
  name = "after"
  questions = [{ name = "why" }]
  ${later}
`;

makeItNoon();
await play("surveys", async (scene) => {
  const texts = [];
  const site = await scene.site((_, body) => void texts.push(JSON.parse(body).text));
  scene.load(mugs(site, ""));
  const { id: leader, others: [node] } = await scene.leader();
  const mia = scene.token("supervisor", "mia");
  const desk = await scene.open(`${node}/workspace#token=${mia}`);
  await desk.hits("#sign-in");
  const comes = async (name, at) => {
    const they = (path, body) => rest(`${node}/v1/conversations${path}`, scene.token("customer", name), body);
    const { receipt: { conversation } } = await they("", { channel: "web_chat", attributes: { name } });
    await rest(`${node}/v1/contacts/${name}`, mia, { add_addresses: [{ channel: "sms", address: `+8190000${at}` }] }, "PATCH");
    await soon("the conversation is assigned to mia", async () => (await they(`/${conversation}`)).phase === "assigned");
    return () => they(`/${conversation}/close`, {});
  };

  // A customer whose chat ended before the survey became a delayed one must not receive an invitation.
  await comes("zoe", 9).then((goes) => goes());
  scene.load(mugs(site, `delayed = { after = "1s", campaign = "how was it", base_url = "${node}" }`));
  for (const goes of await Promise.all(CUSTOMERS.map(comes))) await goes();
  await soon("the first invitation is sent", () => texts.length);
  await scene.cluster.kill(leader);
  const asked = async () => (await rest(`${node}/v1/conversations`, mia)).conversations.filter(({ channel }) => channel === "sms").map(({ customer }) => customer);
  await soon("the last invitation is sent", async () => (await asked().catch(() => [])).includes(CUSTOMERS.at(-1)));
  assert.deepEqual((await asked()).sort(), CUSTOMERS);

  const [, link] = /^How was it, [a-z]+\?\n(\S+)$/.exec(texts[0]);
  const customer = await scene.open(link);
  await customer.fills("textarea", `My key is ${"k".repeat(40)}`);
  await customer.hits("button").then(() => customer.sees("Thank you", "main"));
  const { comments } = await rest(`${node}/v1/reports/feedback?from_ms=${Date.now() - 3600000}&until_ms=${Date.now()}`, mia);
  assert.deepEqual(comments.map((one) => one.comments), [{ why: "My key is ***" }]);
  console.log("each customer received exactly one survey invitation across a failover");
});
