// A customer's whole conversation without a DOM. The process must exit by itself once the connection is closed.

import { environments } from "./environments.mjs";

const { SDK, ENVIRONMENT, KAIWA_URL, TOKEN } = process.env;
delete globalThis.WebSocket; // Node.js 22 and later have one.
const extra = await environments[ENVIRONMENT]();
const { BaseClient } = await import(SDK);

const items = new Map();
const storage = {
  getItem: items.get.bind(items),
  setItem: items.set.bind(items),
  removeItem: items.delete.bind(items),
};
const options = { storageKey: "ann", storage, ...extra };
const client = new BaseClient({ url: KAIWA_URL, token: TOKEN });

const beforeRestart = await client.connect(options);
const { conversation } = await beforeRestart.command({ type: "start", message: { text: "こんにちは" } });
const message = (text) => ({ type: "message", conversation, body: { text } });
void beforeRestart.command(message("in flight"));
void beforeRestart.command(message("queued"));
beforeRestart.detach();

const connection = await client.connect(options);
const texts = (entries) =>
  entries.flatMap(({ content }) => content.body?.text ?? (content.kind === "file" ? content.name : []));
let handshakes = 0;
const reply = new Promise((resolve) => {
  connection.frames.subscribe((frame) => {
    if (frame.type === "welcome") handshakes++;
    if (frame.content?.author?.role === "agent") resolve();
  });
});
const closed = new Promise((resolve) =>
  connection.frames.subscribe(({ content }) => content?.kind === "closed" && resolve()),
);
await reply;
await client.uploadFile(conversation, new File(["1 mug"], "order.txt"));
await client.request("POST", `/v1/conversations/${conversation}/messages`, { body: { text: "ありがとう" } });
await connection.command({ type: "close", conversation });
await closed;
await connection.command({ type: "rate", conversation, rating: 5 });

const page = await client.request("GET", `/v1/conversations/${conversation}/entries`);
const live = texts(connection.transcripts.get(conversation).entries);
console.log(JSON.stringify({ transport: connection.transport, handshakes, live, fetched: texts(page.entries) }));
connection.close();
