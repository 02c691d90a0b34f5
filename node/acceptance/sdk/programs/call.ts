// Makes the named call to the given URLs, and prints its result or error.

import { ApiError, Kaiwa } from "@kaiwa/sdk";

const [name, ...url] = process.argv.slice(2);
const oauth = name === "oauth" ? { clientId: "id", clientSecret: "secret" } : undefined;
const kaiwa = new Kaiwa({ url, oauth, tenant: "ten_1" });

async function call(): Promise<unknown> {
  if (name === "unsafe") return kaiwa.passwordReset.create({ email: "ann@example.com" });
  if (name === "stream") return (await kaiwa.streamEvents({ after: "latest" }).next()).value;
  if (name !== "list") return kaiwa.conversations.messages.create("a/b?", { body: { text: "Hello" } });
  const entries = [];
  for await (const entry of kaiwa.conversations.entries.listAll("conv_1")) entries.push(entry);
  return entries;
}

try {
  console.log(JSON.stringify(await call()));
} catch (error) {
  if (!(error instanceof ApiError)) throw error;
  console.log(JSON.stringify([error.constructor.name, error.code]));
}
