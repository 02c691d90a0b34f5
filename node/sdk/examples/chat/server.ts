// Your website's backend. It serves the chat page, and signs a token for the signed-in user.

import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { signToken } from "@kaiwa/sdk";

const { KAIWA_URL, KAIWA_TENANT: tenant = "", SIGNING_SECRET: secret = "", PORT = "8080" } = process.env;
const origin = `http://127.0.0.1:${PORT}`;

createServer(async (request, response) => {
  const send = (type: string, body: string | Buffer) =>
    response.writeHead(200, { "content-type": type, "cache-control": "no-store" }).end(body);
  if (request.url === "/") return send("text/html", await readFile("chat/index.html"));
  if (request.url === "/page.js") return send("text/javascript", await readFile("dist/chat/page.js"));
  if (request.url !== "/session") return response.writeHead(404).end();

  const user = "ann"; // Take this from your own session.
  const token = await signToken({ tenant, keyId: "web", secret, subject: user, origin });
  send("application/json", JSON.stringify({ url: KAIWA_URL, user, token }));
}).listen(Number(PORT), "127.0.0.1", () => console.log(`The chat is at ${origin}`));
