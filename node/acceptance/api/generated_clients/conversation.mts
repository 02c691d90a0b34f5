// Carries a conversation with openapi-fetch and the types that openapi-typescript generated into `kaiwa.ts`.
// Compiling this file also checks that the unions still narrow by their tags.

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import createClient from "openapi-fetch";
import type { paths } from "./kaiwa.js";

const TEXTS = ["Where is my parcel?", "It arrives tomorrow.", "ありがとう"];
const CONVERSATION = "/v1/conversations/{conversation}";

/** Returns a client. Both arguments name environment variables. */
function connect(url: string, token: string) {
  return createClient<paths>({ baseUrl: process.env[url], headers: { Authorization: `Bearer ${process.env[token]}` } });
}

async function ok<Data>(request: Promise<{ data?: Data; error?: unknown }>) {
  const { data, error } = await request;
  assert(data, JSON.stringify(error));
  return data;
}

/** Takes a conversation from the first message to the rating, and returns its ID. */
async function converse() {
  const [customer, agent] = [connect("KAIWA_URL", "CUSTOMER_TOKEN"), connect("KAIWA_URL", "AGENT_TOKEN")];
  const [question, answer, thanks] = TEXTS.map((text) => ({ text }));
  await ok(agent.POST("/v1/me/sign-in"));
  const header = { "Idempotency-Key": crypto.randomUUID() };
  const { id } = await ok(customer.POST("/v1/conversations", { params: { header }, body: { message: question } }));
  const params = { path: { conversation: id } };
  const view = () => ok(agent.GET(CONVERSATION, { params }));
  const signal = AbortSignal.timeout(30_000);
  while ((await view()).phase !== "offered") await setTimeout(100, null, { signal });
  await ok(agent.POST(`${CONVERSATION}/offer/accept`, { params, body: { epoch: (await view()).epoch! } }));
  const { epoch } = await view();
  await ok(agent.POST(`${CONVERSATION}/messages`, { params, body: { body: answer, epoch } }));
  await ok(customer.POST(`${CONVERSATION}/messages`, { params, body: { body: thanks } }));
  await ok(agent.POST(`${CONVERSATION}/close`, { params, body: { epoch } }));
  await ok(customer.POST(`${CONVERSATION}/rating`, { params, body: { rating: 5 } }));
  return id;
}

async function readFromLaterVersion(conversation: string) {
  const [customer, integration] = [connect("LATER_URL", "CUSTOMER_TOKEN"), connect("LATER_URL", "API_KEY")];
  const params = { path: { conversation } };
  // This comparison would not compile if the enum were closed.
  assert((await ok(customer.GET(CONVERSATION, { params }))).phase === "frozen");

  const { entries } = await ok(customer.GET(`${CONVERSATION}/entries`, { params }));
  const texts: string[] = entries.flatMap(({ content }) => (content.kind === "message" ? [content.body.text] : []));
  assert.deepEqual(texts, ["Beep", ...TEXTS]);
  assert.deepEqual([entries[0].content.kind, entries.at(-1)?.content.kind], ["hologram", "closed"]);

  const feed = { path: { tenant: process.env.TENANT! }, query: { limit: 500 } };
  const page = await ok(integration.GET("/v1/admin/tenants/{tenant}/feed", { params: feed }));
  assert(typeof page === "object");
  assert.equal(page.events[0].type, "conversation.hologram");
  const messages = page.events.filter((event) => event.type === "conversation.message");
  const own = messages.filter(({ subject }) => subject === conversation);
  assert.deepEqual(own.map(({ data }) => data.content.body.text), TEXTS);
}

await readFromLaterVersion(await converse());
console.log("typescript: carried a conversation and read unknown kinds");
