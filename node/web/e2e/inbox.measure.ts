// Measures the inbox: navigation as history grows, typing with 20 chats, and the tab's memory under traffic.

import { setTimeout as delay } from "node:timers/promises";
import { expect, importHistory, type Page, type Schemas, type Staff, test, type Workspace, waitFor } from "./support";
import { conversationPane } from "./support/conversation";
import { percentile } from "./support/statistics";

const SIZES = (process.env.KAIWA_SIZES ?? "1000,1000000").split(",").map(Number);
const MINUTES = Number(process.env.KAIWA_MINUTES ?? 60);
const SAMPLES = 40;
const CHATS = 20;
const IMPORT_BATCH = 500;
const ROWS = '[aria-label="Conversations"]';

test.setTimeout(0);
test.use({ nodes: 1, tenantExtra: `agent = [{ name = "Mia Berg", capacity = ${CHATS + 1} }]` });

function report(name: string, samples: number[]) {
  const [p50, p95] = [50, 95].map((percent) => percentile(samples, percent).toFixed(0));
  console.log(`${name}: p50 ${p50} ms, p95 ${p95} ms (${samples.length} samples)`);
}

/** Clicks `link` without hovering first, and returns the milliseconds until `area` is painted with `text`. */
function timeClick(page: Page, link: string, area: string, text: string): Promise<number> {
  return page.locator(link).evaluate(
    async (element: HTMLElement, { area, text }) => {
      const start = performance.now();
      element.click();
      do {
        await new Promise(requestAnimationFrame);
        if (performance.now() - start > 30_000) throw new Error(`${area} does not show "${text}"`);
      } while (!document.querySelector(area)?.textContent?.includes(text));
      await new Promise((painted) => setTimeout(painted));
      return performance.now() - start;
    },
    { area, text },
  );
}

async function growHistory(workspace: Workspace, from: number, to: number) {
  for (let first = from; first < to; first += IMPORT_BATCH) {
    const numbers = Array.from({ length: Math.min(IMPORT_BATCH, to - first) }, (_, offset) => first + offset);
    const daysAgo = (n: number) => 366 - (365 * n) / Math.max(...SIZES);
    const past = (n: number) => ({ name: `Past ${n >> 2}`, text: `Where is order ${n}?`, daysAgo: daysAgo(n) });
    await importHistory(workspace, numbers.map(past));
  }
  const isIndexed = async () => (await workspace.admin.get<{ lag_events: number }>("/search-index")).lag_events === 0;
  await waitFor("the search index", isIndexed, 3_600_000);
}

test("navigation", async ({ workspace, sue, open }) => {
  const tickets = [];
  for (let n = 0; n < SAMPLES + 15; n++) {
    const name = n < SAMPLES ? `Waiting ${n}` : `Owned ${n}`;
    const ticket = await workspace.email({ name, subject: `Order ${n}`, text: `Question ${n}.` });
    if (n < SAMPLES) tickets.unshift({ number: ticket.number, text: `Question ${n}.` });
    else await sue.update(ticket.id, { assignee: await sue.id() });
  }
  for (const [step, size] of SIZES.entries()) {
    await growHistory(workspace, SIZES[step - 1] ?? 0, size);
    // The application shows a cached list at once, so the requests behind it are timed separately.
    const { views } = await sue.get<Schemas["ViewList"]>("/v1/views");
    const paths = views
      .filter(({ id }) => ["unassigned", "resolved"].includes(id))
      .map(({ filter }) => `/v1/conversations?${new URLSearchParams({ ...filter, count: "false", limit: "30" })}`);
    for (const path of ["/v1/views", ...paths]) {
      const samples = [];
      for (let n = 0; n < SAMPLES; n++) {
        await delay(50);
        const start = performance.now();
        await sue.get(path);
        samples.push(performance.now() - start);
      }
      report(`${size}: GET ${path}`, samples);
    }

    const page = await open(sue, "/inbox/mine");
    await page.locator(`${ROWS} a`).first().click();
    await conversationPane(page).editor().waitFor();
    const switches = [];
    while (switches.length < SAMPLES) {
      for (const [view, text] of Object.entries({ resolved: "Past", mine: "Owned", unassigned: "Waiting" })) {
        await delay(400);
        switches.push(await timeClick(page, `[aria-label="Views"] a[href^="/inbox/${view}"]`, ROWS, text));
      }
    }
    report(`${size}: switch view`, switches);
    const opens = [];
    for (const { number, text } of tickets) {
      // The list renders only the rows near the visible ones.
      const row = `${ROWS} a[href$="/${number}"]`;
      await page.locator(row).scrollIntoViewIfNeeded();
      await delay(600);
      opens.push(await timeClick(page, row, '[role="log"]', text));
    }
    report(`${size}: open conversation`, opens);
    await page.close();
  }
});

async function startChats(workspace: Workspace, agent: Staff, first: number, count: number) {
  const chats = [];
  for (let n = first; n < first + count; n++) {
    const chat = await workspace.chat(`Customer ${n}`, `Question ${n}.`);
    await agent.accept(chat.id);
    chats.push(chat);
  }
  return chats;
}

test("typing", async ({ workspace, mia, open }) => {
  const chats = await startChats(workspace, mia, 0, CHATS);
  for (let n = 0; n < 100; n++) await chats[0]?.send(`Earlier message ${n}`);
  const page = await open(mia, chats[0]?.path);
  await conversationPane(page).tab("Reply");
  const samples = await page.evaluateHandle(() => {
    const all: number[] = [];
    const record = ({ timeStamp }: Event) =>
      requestAnimationFrame(() => setTimeout(() => all.push(performance.now() - timeStamp)));
    addEventListener("keydown", record, true);
    return all;
  });
  let isTyping = true;
  const traffic = (async () => {
    // Each customer writes every ten seconds.
    for (let n = 0; isTyping; n++) await Promise.all([chats[n % CHATS]?.send("And another thing"), delay(500)]);
  })();
  await page.keyboard.type("Let me check that for you ".repeat(8), { delay: 100 });
  isTyping = false;
  await traffic;
  report("keystroke to painted frame", await samples.jsonValue());
});

test("memory", async ({ workspace, mia, open }) => {
  const page = await open(mia);
  const [devtools, pane] = [await page.context().newCDPSession(page), conversationPane(page)];
  let handled = 0;
  for (let minute = 1; minute <= MINUTES; minute++) {
    for (const end = Date.now() + 60_000; Date.now() < end; handled++) {
      const pace = delay(15_000);
      const chat = await workspace.chat(`Customer ${handled}`, `Question ${handled}.`);
      await mia.accept(chat.id);
      await page.locator(`${ROWS} a[href$="/${chat.number}"]`).click();
      await expect(pane.log).toContainText(`Question ${handled}.`);
      await pane.send("Let me check that for you.");
      for (let n = 0; n < 3; n++) await chat.send(`Detail ${n}`);
      await pace;
      await mia.close(chat.id);
    }
    await devtools.send("HeapProfiler.collectGarbage");
    const megabytes = ((await devtools.send("Runtime.getHeapUsage")).usedSize / 1e6).toFixed(1);
    const { nodes, jsEventListeners } = await devtools.send("Memory.getDOMCounters");
    console.log(
      `minute ${minute}: ${handled} chats, heap ${megabytes} MB, ${nodes} nodes, ${jsEventListeners} listeners`,
    );
  }
});
