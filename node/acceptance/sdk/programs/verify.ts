// Prints the events of each given webhook request, or null if its signature is refused.

import { SignatureError, verifyWebhook } from "@kaiwa/sdk";

const [secret, requests] = process.argv.slice(2);
const results: unknown[] = [];
for (const { body, headers } of JSON.parse(requests)) {
  const raw: string | ArrayBuffer = results.length % 2 ? await new Blob([body]).arrayBuffer() : body;
  const events = verifyWebhook(raw, new Headers(headers), secret);
  results.push(await events.catch((error) => (error instanceof SignatureError ? null : Promise.reject(error))));
}
console.log(JSON.stringify(results));
