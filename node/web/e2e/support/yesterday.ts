// Plays a day with the node's clock set back to yesterday. Durations are in minutes.
//
//            queue    channel   arrived  answered   ended  waited  handled  rating  NPS  order
//   ann      support  web_chat  09:00    09:00 mia  09:10   0       10       5      10   € 40
//   bob      support  web_chat  09:00    09:10 mia  09:16  10        6       2       3
//   cleo     support  web_chat  09:00    abandoned  09:04   4
//   dora     sales    sms       09:00    09:00 ken  09:04   0        4       4       9 (today, through a survey link)
//   eve      sales    web_chat  14:00    14:00 ken  14:02   0        2

import { existsSync, readdirSync } from "node:fs";
import { expect, type Person, type Staff, type Workspace } from ".";
import type { Environment } from "./node";
import { NOON_ZONE, yesterday } from "./time";

export const TENANT = `
  queue = [
    { name = "support", auto_accept = true, sla_threshold = "1m", reopen_window = "1h" },
    { name = "sales", auto_accept = true, sla_threshold = "1m", reopen_window = "1h" },
  ]
  rule = [{ name = "prices", when = "attributes.topic == 'price'", queues = ["sales"] }]
  fallback = { queues = ["support"] }
  secret = [{ name = "sms", value = "$PROVIDER_KEY" }]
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
  [[channel]]
  name = "sms"
  channel = "sms"
  sending_limits = { allowed_destinations = ["+81"] }
  [channel.http]
  secrets = { key = "sms" }
  signature = { header = "?key", algorithm = "secret", secret = "key" }
  receive = { id = "event.id", from = "event.from", text = "event.text" }
  send = { url = "'$PROVIDER_URL/sms'", body = "{'to': to, 'text': text}" }
  [[campaign]]
  name = "feedback"
  account = "sms"
  text = "How was it? {{ link }}"
  time_zone = "${NOON_ZONE}"
  queue = "sales"
  [[survey]]
  name = "immediate"
  queues = ["support"]
  questions = [{ name = "recommend", type = "nps" }]
  [[survey]]
  name = "next day"
  queues = ["sales"]
  questions = [{ name = "recommend", type = "nps" }, { name = "why" }]
  delayed = { after = "1d", campaign = "feedback" }`;

/** Returns the variables with which a process that starts now sees the past Unix time `ms`. Needs libfaketime. */
export function clockAt(ms: number): Environment {
  const library = readdirSync("/usr/lib")
    .map((name) => `/usr/lib/${name}/faketime/libfaketimeMT.so.1`)
    .find(existsSync);
  if (!library) throw new Error("libfaketime is required but not installed");
  return {
    LD_PRELOAD: library,
    FAKETIME: String(Math.ceil((ms - Date.now()) / 1000)),
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
  };
}

/** Kills the node, restarts it at Unix time `ms` or else the real time, and signs both agents in. */
export async function restart(workspace: Workspace, ms?: number) {
  const node = workspace.cluster.node(1);
  await node.kill();
  node.env = ms ? clockAt(ms) : {};
  await node.start();
  for (const name of ["mia", "ken"]) await workspace.staff(name).goOnline();
}

export function arrive(workspace: Workspace, name: string, topic: string, channel = "web_chat") {
  return workspace.chat(name, `About the ${topic}.`, { channel, attributes: { topic } });
}

type Chat = { id: string; person: Person };

export async function answer(agent: Staff, { id, person }: Chat) {
  await expect.poll(() => person.conversation(id)).toMatchObject({ phase: "assigned" });
  await agent.send(id, "Gladly.");
}

async function finish(agent: Staff, { id, person }: Chat, rating: object, recommend?: number) {
  await agent.close(id);
  await person.post(`/v1/conversations/${id}/rating`, rating);
  if (!recommend) return;
  const { survey } = await person.get<{ survey: { token: string } }>(`/v1/conversations/${id}/survey`);
  await person.post(`/v1/surveys/${survey.token}`, { answers: { recommend } });
}

/** Plays the day above. The cluster must have been created before 09:00, because its time never goes back. */
export async function playYesterday(workspace: Workspace) {
  const [mia, ken] = [workspace.staff("mia"), workspace.staff("ken")];
  await restart(workspace, yesterday(9));
  const ann = await arrive(workspace, "ann", "delivery");
  await answer(mia, ann);
  const bob = await arrive(workspace, "bob", "refund");
  const cleo = await arrive(workspace, "cleo", "delivery");
  const dora = await arrive(workspace, "dora", "price", "sms");
  await answer(ken, dora);

  await restart(workspace, yesterday(9, 4));
  await cleo.person.close(cleo.id);
  await finish(ken, dora, { rating: 4 });

  await restart(workspace, yesterday(9, 10));
  await finish(mia, ann, { rating: 5, comment: "Quick and kind." }, 10);
  await answer(mia, bob);

  await restart(workspace, yesterday(9, 16));
  await finish(mia, bob, { rating: 2, comment: "Ten minutes for a refund!" }, 3);

  await restart(workspace, yesterday(14));
  const eve = await arrive(workspace, "eve", "price");
  await answer(ken, eve);

  await restart(workspace, yesterday(14, 2));
  await ken.close(eve.id);
  await workspace.admin.post("/contacts/ann/orders", { id: "A7", total: 40, currency: "EUR" });
  // Both can be reached, but at noon today Eve's survey is not due yet.
  const customers = ["dora", "eve"].map((customer, index) => ({
    customer,
    update: { add_addresses: [{ channel: "sms", address: `+8190000${index}` }] },
  }));
  await workspace.admin.post("/contacts", { customers });
  for (const agent of [mia, ken]) await agent.post("/v1/me/sign-out");
}
