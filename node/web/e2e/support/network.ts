import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { Page, WebSocketRoute } from "@playwright/test";

/**
 * Reserves a TCP port until this process exits. The port is below the ephemeral range, so an outgoing connection
 * cannot take it while a node restarts. A UDP socket with the same number keeps other test runs from choosing it.
 * Also reserves the ports at `offsets` from it.
 */
export async function freePort(offsets: number[] = []): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const port = randomInt(20_000, 29_000);
    const results = await Promise.allSettled([0, ...offsets].map((offset) => reserve(port + offset)));
    if (results.every(({ status }) => status === "fulfilled")) return port;
  }
  throw new Error("found no free port");
}

async function reserve(port: number) {
  await once(createSocket("udp4").unref().bind(port, "127.0.0.1"), "listening");
  const probe = createServer().listen(port, "127.0.0.1");
  await once(probe, "listening");
  await once(probe.close(), "close");
}

/** A response of a stub server. The default is status 200 with an empty JSON object. */
export interface Reply {
  status?: number;
  headers?: Record<string, string>;
  json?: unknown;
  /** Sent as HTML unless `headers` has a `content-type`. */
  body?: string | Buffer;
}

export type Handler = (request: IncomingMessage, body: string) => Reply | undefined | Promise<Reply | undefined>;

/** Starts an HTTP server on loopback. Tests use the `serve` fixture, which also stops it. */
export async function startServer(handler: Handler) {
  const server = createServer(async (request, response) => {
    // A killed node can leave a request unfinished.
    const received = await text(request).catch(() => undefined);
    if (received === undefined) return;
    const { status = 200, headers, json = {}, body } = (await handler(request, received)) ?? {};
    const type = body === undefined ? "application/json" : "text/html; charset=utf-8";
    response.writeHead(status, { "content-type": type, ...headers }).end(body ?? JSON.stringify(json));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop: () => server.close().closeAllConnections(),
  };
}

/** Proxies a page's WebSockets, so that a test can lose the server's frames or refuse connections. */
export async function unreliableNetwork(page: Page) {
  const sockets: WebSocketRoute[] = [];
  const network = {
    state: "up" as "up" | "losing responses" | "down",
    async cut() {
      network.state = "down";
      for (const socket of sockets.splice(0)) await socket.close();
    },
  };
  // The page would otherwise avoid the faults by falling back to HTTP.
  await page.route("**/v1/connections", (route) => route.abort());
  await page.routeWebSocket(/\/v1\/ws/, (socket) => {
    if (network.state !== "up") return socket.close();
    sockets.push(socket);
    socket.connectToServer().onMessage((frame) => network.state === "up" && socket.send(frame));
  });
  return network;
}

/** Proxies a page's WebSocket, so that a test can refuse new watches, and see or repeat their updates. */
export async function interceptWatches(page: Page) {
  const watches = { refuse: false, updates: [] as string[], send: (_frame: string) => {} };
  // After a slow handshake, the page would fall back to HTTP and bypass this socket.
  await page.route("**/v1/connections", (route) => route.abort());
  await page.routeWebSocket(/\/v1\/ws/, (socket) => {
    const server = socket.connectToServer();
    watches.send = (frame) => socket.send(frame);
    socket.onMessage((text) => {
      const { type, id } = JSON.parse(String(text));
      if (type !== "watch" || !watches.refuse) return server.send(text);
      socket.send(JSON.stringify({ v: 1, type: "error", id, code: "too_many_watches", detail: "refused by the test" }));
    });
    server.onMessage((text) => {
      if (JSON.parse(String(text)).type === "watch_update") watches.updates.push(String(text));
      socket.send(text);
    });
  });
  return watches;
}
