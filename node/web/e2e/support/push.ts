import type { Server } from "node:http";
import { createRequire } from "node:module";
import { test as base, freePort } from ".";

declare function subscribeForTest(applicationServerKey: string): Promise<PushSubscriptionJSON>;

// `web-push-testing` stands in for the browser vendor's push service. It verifies signatures and decrypts payloads.
export const test = base.extend<{ pushUrl: string }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  pushUrl: async ({}, use) => {
    const require = createRequire(import.meta.url);
    const PushServer = require("web-push-testing/src/server.js");
    const { PushApiModel } = require("web-push-testing/src/PushApiModel.js");
    const port = await freePort();
    const service = new PushServer(new PushApiModel(), port);
    service.setRequestHandlers();
    // Its own `startServer` listens on all interfaces.
    const server: Server = service._app.listen(port, "127.0.0.1");
    await use(`http://localhost:${port}`);
    server.close().closeAllConnections();
  },
});

/** Replaces the browser's own subscriptions, which need its vendor's servers. Runs in the page. */
export function useTestPushService() {
  if (!window.PushManager) return;
  const current = async () => {
    const stored = JSON.parse(localStorage.getItem("subscription") ?? "null");
    return stored && { ...stored, toJSON: () => stored, unsubscribe: () => localStorage.removeItem("subscription") };
  };
  PushManager.prototype.getSubscription = current;
  PushManager.prototype.subscribe = async (options) => {
    localStorage.setItem(
      "subscription",
      JSON.stringify(await subscribeForTest(options?.applicationServerKey as string)),
    );
    return current();
  };
}
