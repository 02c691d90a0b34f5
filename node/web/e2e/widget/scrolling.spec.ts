import type { WebSocketRoute } from "@playwright/test";
import { expect, test } from "../support";
import { CustomerChat, shopPage } from "../support/chat";

test("the transcript follows new entries until the user scrolls up", async ({ workspace, mia, page, serve }) => {
  // Entries are injected into the socket, because rate limits would make hundreds of real ones slow.
  let socket: WebSocketRoute;
  let last = { seq: 0 };
  // After a slow handshake, the page would fall back to HTTP and bypass this socket.
  await page.route("**/v1/connections", (route) => route.abort());
  await page.routeWebSocket(/\/v1\/ws/, (route) => {
    socket = route;
    const server = route.connectToServer();
    // A reconnection would discard the injected entries, so nothing may make the node close the socket. Their read
    // receipts would exceed the rate limit, and a `pong` would opt in to heartbeats that a flooded page answers too late.
    route.onMessage((text) => ["read", "pong"].includes(JSON.parse(String(text)).type) || server.send(text));
    server.onMessage((text) => {
      const frame = JSON.parse(String(text));
      if (frame.type === "entry" && frame.seq > last.seq) last = frame;
      route.send(text);
    });
  });
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("Hello");
  // While nobody is available, a card that asks for an address follows the last entry.
  await mia.accept();
  await chat.shows("Mia Berg joined", "#entries");

  const entry = (seq: number) => chat.transcript.getByText(`#${seq}`, { exact: true });
  const fillTo = async (seq: number) => {
    while (last.seq < seq) {
      const content = { kind: "message", author: { role: "system" }, body: { text: `#${last.seq + 1}` } };
      socket.send(JSON.stringify(Object.assign(last, { prev: last.seq, seq: last.seq + 1, content })));
    }
    await expect(entry(seq)).toBeAttached({ timeout: 60_000 });
  };
  const expectEnd = (when: string) => expect(entry(last.seq), when).toBeInViewport({ ratio: 0.99 });
  const scrollTo = (seq: number) =>
    entry(seq).evaluate((element) => {
      element.scrollIntoView();
      return element.getBoundingClientRect().top;
    });
  const expectAt = async (seq: number, top: number) =>
    expect(Math.abs(((await entry(seq).boundingBox())?.y ?? 0) - top)).toBeLessThan(2);

  await fillTo(30);
  await expectEnd("initially");
  await page.setViewportSize({ width: 390, height: 420 });
  await expectEnd("after a keyboard halves the height");
  await page.setViewportSize({ width: 1200, height: 900 });
  await entry(29).evaluate((element) => element.style.setProperty("min-height", "600px"));
  await expectEnd("after an image loads");
  await fillTo(420);
  await expectEnd("after many entries are added");
  await expect(entry(100), "old entries leave the page").toHaveCount(0);

  const reading = await scrollTo(300);
  await fillTo(425);
  await expectAt(300, reading);
  const oldest = Number((await chat.transcript.locator(".bubble").first().innerText()).slice(1));
  const top = await scrollTo(oldest);
  await expect(entry(100)).toBeAttached();
  await expectAt(oldest, top);
  await page.getByRole("button", { name: "Go to the latest message" }).click();
  await fillTo(430);
  await expectEnd("after returning to the bottom");

  await scrollTo(300);
  await chat.launcher.click();
  await fillTo(431);
  await chat.launcher.click();
  await expectEnd("after an entry arrived while the panel was closed");
});
