// Holds a conversation through the given URLs, and prints the IDs of the events that it streamed meanwhile.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { Kaiwa, PermissionDeniedError, signToken } from "@kaiwa/sdk";

const env = process.env as Record<string, string>;
const url = process.argv.slice(2);
const oauth = { clientId: env.KAIWA_CLIENT_ID, clientSecret: env.KAIWA_CLIENT_SECRET };
const integration = new Kaiwa({ url, oauth });
const key = { tenant: (await integration.me.retrieve()).tenant, keyId: "check", secret: env.SIGNING_SECRET };
const lifetimes = [-3600, 3600]; // The customer's first token has expired.
const customer = new Kaiwa({ url, token: () => signToken({ ...key, subject: "ann", ttlSeconds: lifetimes.shift() }) });
const agent = new Kaiwa({ url, token: await signToken({ ...key, role: "agent", subject: "aiko" }) });

async function follow(): Promise<string[]> {
  const [ids, stop] = [[] as string[], new AbortController()];
  for await (const event of integration.streamEvents({ types: ["conversation"], signal: stop.signal })) {
    ids.push(event.id);
    if (event.type === "conversation.rated") stop.abort();
  }
  return ids;
}

async function accept(): Promise<unknown> {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await setTimeout(100)) {
    await agent.me.signIn();
    const [offer] = (await agent.me.retrieve()).conversations;
    if (offer?.epoch != null) return agent.conversations.offer.accept(offer.conversation, { epoch: offer.epoch });
  }
  throw new Error("the agent got no offer");
}

function killNodeOnce(): void {
  if (env.NODE_TO_KILL) process.kill(Number(env.NODE_TO_KILL), "SIGKILL");
  delete env.NODE_TO_KILL;
}

await integration.admin.resources.secret.set("crm", { value: env.WEBHOOK_SECRET });
await integration.admin.resources.webhook.set("crm", { url: env.WEBHOOK_URL, secrets: ["crm"], note: "in the query" });
const { next: cursor } = await integration.changes.conversations.list({ after: "latest" });
const stream = follow();

const { id } = await customer.conversations.create({ message: { text: "こんにちは" } });
await accept();
await agent.conversations.messages.create(id, { body: { text: "How can I help?" } });
const bytes = Buffer.from(randomBytes(600_000).toString("hex"));
const file = await customer.uploadFile(id, new File([bytes], "注文 1.txt"), { onProgress: killNodeOnce });
await agent.conversations.messages.create(id, { body: { text: "Got it." } });
assert(bytes.equals(Buffer.from(await (await agent.downloadFile(file)).arrayBuffer())));
const resume = `/v1/files/${file}`;
assert.equal(await customer.uploadFile(id, new File([bytes], "注文 1.txt"), { resume }), file);
await assert.rejects(customer.uploadFile(id, new File(["other"], "other.txt"), { resume }), /TypeError.*another size/);

const once = { idempotencyKey: "note" };
const note = (text: string) => integration.conversations.notes.create(id, { body: { text } }, once);
assert.equal((await note("VIP")).seq, (await note("VIP")).seq);
await assert.rejects(note("other"), { code: "idempotency_key_reused", status: 422, ...once });
await assert.rejects(
  new Kaiwa({ url, oauth: { ...oauth, scopes: ["events:read"] } }).contacts.list(),
  PermissionDeniedError,
);
await assert.rejects(new Kaiwa({ url, oauth: { ...oauth, clientSecret: "wrong" } }).me.retrieve(), {
  code: "invalid_client",
});
await agent.conversations.close(id);
await customer.conversations.rating.create(id, { rating: 5 });

const texts = [];
for await (const { content } of integration.conversations.entries.listAll(id, { limit: 2 })) {
  if (content.kind === "message" || content.kind === "note") texts.push(content.body.text);
  if (content.kind === "file") texts.push(content.name);
}
assert.deepEqual(texts, ["こんにちは", "How can I help?", "注文 1.txt", "Got it.", "VIP"]);
assert.match(await (await customer.conversations.transcript.download(id)).text(), /Got it/);

const ratings = new Map();
for await (const page of integration.changes.conversations.sync({ after: cursor, limit: 1 })) {
  for (const change of page.changes) ratings.set(change.key, change.data?.rating);
}
assert.deepEqual([...ratings], [[id, 5]]);
console.log(JSON.stringify(await stream));
