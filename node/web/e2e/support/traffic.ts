import type { Page } from "@playwright/test";
import { waitFor } from "./wait";

/** Longer than any delay between a user's action and its last request. */
const QUIET_MS = 1500;

const PLACEHOLDERS: [RegExp, string][] = [
  [/\bconv_\w+/g, "{conversation}"],
  [/\bagt_\w+/g, "{agent}"],
  [/\bten_\w+/g, "{tenant}"],
  [/(?<=\/contacts\/)[^/?]+/g, "{customer}"],
  [/(?<=\bnumber=)\d+/g, "{number}"],
  [/http:\/\/127\.0\.0\.1:\d+/g, "https://shop.example"],
];

function describe(name: string, parameters: Iterable<[string, string]>): string {
  const query = [...parameters].map(([key, value]) => `${key}=${value}`).sort();
  const text = query.length ? `${name}?${query.join("&")}` : name;
  return PLACEHOLDERS.reduce((result, [pattern, placeholder]) => result.replace(pattern, placeholder), text);
}

/**
 * Records a page's API requests as `GET /v1/path?query`, and the frames that it sends as `frame type`. It leaves out
 * heartbeats. Call it before the page loads.
 *
 * The page's wall clock stands still, so that caches expire and the session is renewed only in `passMinutes`.
 */
export async function recordTraffic(page: Page) {
  const actions: string[] = [];
  let lastAt = 0;
  function add(action: string) {
    actions.push(action);
    lastAt = Date.now();
  }
  page.on("request", (request) => {
    const { pathname, searchParams } = new URL(request.url());
    if (pathname.startsWith("/v1/")) add(describe(`${request.method()} ${pathname}`, searchParams));
  });
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => {
      const { type, topic, params = {} } = JSON.parse(String(payload));
      if (type === "ping" || type === "pong") return;
      add(type === "watch" ? describe(`frame watch ${topic}`, Object.entries(params)) : `frame ${type}`);
    }),
  );
  let now = Date.now();
  await page.clock.setFixedTime(now);

  /** Waits until the page has stopped sending. Returns what it has sent since the last call, sorted. */
  async function take(): Promise<string[]> {
    lastAt = Date.now();
    await waitFor("the page to stop sending", () => Date.now() - lastAt > QUIET_MS);
    return actions.splice(0).sort();
  }
  return {
    /** What the page has sent since the last `take`, in order. */
    actions,
    take,
    /** Advances the page's wall clock. */
    async passMinutes(minutes: number) {
      now += minutes * 61_000;
      await page.clock.setFixedTime(now);
    },
  };
}
