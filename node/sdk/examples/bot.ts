// A webhook bot that reports the status of an order, and hands off to an agent if it cannot.

import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { Kaiwa, type Schemas, SignatureError, verifyBotRequest } from "@kaiwa/sdk";

const { KAIWA_URL = "", KAIWA_API_KEY, BOT_SECRET = "", PORT = "8700" } = process.env;
const kaiwa = new Kaiwa({ url: KAIWA_URL, apiKey: KAIWA_API_KEY });

/** Replace this with a query to your shop. */
const ORDERS = [{ number: "10010", customer: "ann", status: "has shipped, and arrives tomorrow" }];

async function reply({ conversation, customer, text }: Schemas["BotRequest"]): Promise<Schemas["BotResponse"]> {
  const number = text.match(/\b\d{5}\b/)?.[0];
  if (!number) return { say: ["I can look that up. What is your order number?"] };

  const order = ORDERS.find((order) => order.number === number && order.customer === customer);
  if (order) return { say: [`Order ${number} ${order.status}.`] };

  // kaiwa can repeat a request. The key keeps the note from being added twice.
  await kaiwa.conversations.notes.create(
    conversation,
    { body: { text: `This customer has no order ${number}.` } },
    { idempotencyKey: `unknown-order:${conversation}:${number}` },
  );
  return { say: ["I cannot find that order. Let me get a colleague."], handoff: {} };
}

createServer(async (request, response) => {
  try {
    const answer = await reply(await verifyBotRequest(await buffer(request), request.headers, BOT_SECRET));
    response.setHeader("content-type", "application/json").end(JSON.stringify(answer));
  } catch (error) {
    console.error(error);
    // After a 500, kaiwa retries, and finally hands off.
    response.writeHead(error instanceof SignatureError ? 401 : 500).end();
  }
}).listen(Number(PORT), "127.0.0.1", () => console.log(`The bot is at http://127.0.0.1:${PORT}`));
