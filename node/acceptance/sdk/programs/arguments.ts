// Checks how the client treats its arguments.

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import { type ClientOptions, Kaiwa } from "@kaiwa/sdk";

const oauth = { clientId: "id", clientSecret: "secret" };
let requests: RequestInit[] = [];

/** Returns a client that gets these statuses, and then 400. */
function client(statuses: (number | "stall")[], options?: Partial<ClientOptions>): Kaiwa {
  requests = [];
  globalThis.fetch = async (_url, request = {}) => {
    requests.push(request);
    const status = statuses.shift() ?? 400;
    if (status === "stall") return new Promise((_, reject) => request.signal?.addEventListener("abort", reject));
    await setTimeout(1); // A timer that has overflowed fires first.
    request.signal?.throwIfAborted();
    return Response.json({ access_token: "one", events: [{ id: "c1" }] }, { status });
  };
  return new Kaiwa({ url: "http://127.0.0.1", tenant: "ten_1", ...options });
}

for (const statuses of [[503], [200, 401, 503]]) {
  await assert.rejects(client(statuses, { oauth }).me.retrieve({}, { retryForMs: 0 }), { status: 503 });
}
assert.equal((await client([503, 200, 200], { oauth, retryForMs: 0 }).streamEvents().next()).value?.id, "c1");

// Calls share a token request that gets no response. It is canceled when the last of them is.
const stalled = client(["stall", 503], { oauth });
const controllers = [new AbortController(), new AbortController()];
const calls = controllers.map(({ signal }) => stalled.me.retrieve({}, { signal }));
await assert.rejects(stalled.me.retrieve({}, { retryForMs: 0 }), { status: 503 });
for (const [index, controller] of controllers.entries()) {
  controller.abort();
  await assert.rejects(calls[index], { name: "AbortError" });
  assert.equal(requests[0].signal?.aborted, index === 1);
}

async function refuses(call: Promise<unknown>, message: RegExp): Promise<void> {
  await assert.rejects(call, { name: "TypeError", message });
  assert.doesNotMatch(await call.then(String, inspect), /hidden/);
  assert.deepEqual(requests, []);
}

for (const value of ["hidden\nvalue", "hidden-注文"]) {
  await refuses(client([], { apiKey: value }).me.retrieve(), /authorization/);
  await refuses(client([]).me.retrieve({}, { headers: { authorization: value } }), /authorization/);
  await refuses(client([], { oauth }).conversations.create({}, { idempotencyKey: value }), /idempotency-key/);
}
for (const total of [NaN, Infinity]) {
  await refuses(client([]).conversations.update("conv_1", { fields: { total } }), /total/);
}
// @ts-expect-error: a `Blob` has no name.
await refuses(client([]).uploadFile("conv_1", new Blob(["text"])), /name/);
// @ts-expect-error: there is no such option.
await refuses(client([]).me.retrieve({}, { retries: 0 }), /retries/);
for (const scopes of [[], [""]]) assert.throws(() => client([], { oauth: { ...oauth, scopes } }), /TypeError: scopes/);
await client([200], { timeoutMs: Infinity }).me.retrieve();
