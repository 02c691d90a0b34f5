// Measures the inbox: navigation as history grows, typing with 20 chats, and the tab's memory under traffic.

import { setTimeout as delay } from "node:timers/promises";
import { expect, importHistory, type Page, type Staff, test, waitFor } from "./support";
import { Cluster } from "./support/cluster";
import { conversationPane } from "./support/conversation";
import { percentile } from "./support/statistics";
import { SHOP, Workspace } from "./support/workspace";

const SIZES = (process.env.KAIWA_SIZES ?? "1000,1000000").split(",").map(Number);
const MINUTES = Number(process.env.KAIWA_MINUTES ?? 60);
const ROUNDS = 3;
const SAMPLES = 30;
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

/** Imports a year of history, four conversations per contact, and returns the unassigned emails added after it. */
async function fill(workspace: Workspace, sue: Staff, size: number) {
  for (let first = 0; first < size; first += IMPORT_BATCH) {
    const numbers = Array.from({ length: Math.min(IMPORT_BATCH, size - first) }, (_, offset) => first + offset);
    const daysAgo = (n: number) => 366 - (365 * n) / size;
    const past = (n: number) => ({ name: `Past ${n >> 2}`, text: `Where is order ${n}?`, daysAgo: daysAgo(n) });
    await importHistory(workspace, numbers.map(past));
    if (first && first % 50_000 === 0) console.log(`${new Date().toISOString()} imported ${first} of ${size}`);
  }
  const isIndexed = async () => (await workspace.admin.get<{ lag_events: number }>("/search-index")).lag_events === 0;
  await waitFor("the search index", isIndexed, 3_600_000);
  const tickets = [];
  for (let n = 0; n < SAMPLES + 15; n++) {
    const name = n < SAMPLES ? `Waiting ${n}` : `Owned ${n}`;
    const ticket = await workspace.email({ name, subject: `Order ${n}`, text: `Question ${n}.` });
    if (n < SAMPLES) tickets.unshift({ number: ticket.number, text: `Question ${n}.` });
    else await sue.update(ticket.id, { assignee: await sue.id() });
  }
  return tickets;
}

type Tickets = Awaited<ReturnType<typeof fill>>;
type Recorder = (name: string, milliseconds: number) => void;

/** The application shows a cached list at once, so the requests behind it are timed separately. */
async function timeRequests(sue: Staff, record: Recorder) {
  const list = "/v1/conversations?sort=updated&count=false&limit=50&status=";
  for (const path of ["/v1/views", `${list}open,pending&assignee=none`, `${list}resolved`]) {
    for (let n = 0; n < SAMPLES; n++) {
      await delay(30);
      const start = performance.now();
      await sue.get(path);
      record(`GET ${path}`, performance.now() - start);
    }
  }
}

async function timeNavigation(page: Page, tickets: Tickets, record: Recorder) {
  await page.getByRole("button", { name: "Show views" }).click();
  await page.locator(`${ROWS} a`).first().click();
  await conversationPane(page).editor().waitFor();
  // Rows that scroll under the pointer would be preloaded.
  await page.mouse.move(0, 0);
  for (let n = 0; n < SAMPLES; n += 3) {
    for (const [view, text] of Object.entries({ resolved: "Past", mine: "Owned", unassigned: "Waiting" })) {
      await delay(300);
      record("switch view", await timeClick(page, `[aria-label="Views"] a[href^="/inbox/${view}"]`, ROWS, text));
    }
  }
  for (const { number, text } of tickets) {
    // The list renders only the rows near the visible ones.
    const row = `${ROWS} a[href$="/${number}"]`;
    await page.locator(row).scrollIntoViewIfNeeded();
    await delay(500);
    record("open conversation", await timeClick(page, row, '[role="log"]', text));
  }
}

test("navigation", async ({ newPage }) => {
  // Each size has its own node, and they take turns, so that a change in the machine's speed affects all alike.
  const tenants = SIZES.map((size) => ({ size, workspace: new Workspace(new Cluster()) }));
  try {
    const filled = [];
    for (const { size, workspace } of tenants) {
      await workspace.cluster.start(1);
      await workspace.start(SHOP);
      const sue = workspace.staff("Sue Okafor", "supervisor");
      filled.push({ size, sue, url: workspace.url, tickets: await fill(workspace, sue, size) });
    }
    const samples = new Map<string, number[]>();
    for (let round = 0; round < ROUNDS; round++) {
      for (const { size, sue, url, tickets } of filled) {
        const record: Recorder = (name, time) => {
          const key = `${size}: ${name}`;
          samples.set(key, [...(samples.get(key) ?? []), time]);
        };
        await timeRequests(sue, record);
        const page = await newPage();
        await page.goto(`${url}/inbox/mine#token=${sue.token}`);
        await timeNavigation(page, tickets, record);
        await page.close();
      }
    }
    for (const [name, times] of samples) report(name, times);
  } finally {
    for (const { workspace } of tenants) await Promise.all([workspace.stop(), workspace.cluster.stop()]);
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

/** Types into the focused element, and returns the milliseconds from each key to the end of the next frame. */
async function timeTyping(page: Page): Promise<number[]> {
  const samples = await page.evaluateHandle(() => {
    const all: number[] = [];
    const record = ({ timeStamp }: Event) =>
      requestAnimationFrame(() => setTimeout(() => all.push(performance.now() - timeStamp)));
    addEventListener("keydown", record, true);
    return all;
  });
  await page.keyboard.type("Let me check that for you ".repeat(8), { delay: 100 });
  return samples.jsonValue();
}

test("typing", async ({ workspace, mia, open }) => {
  const chats = await startChats(workspace, mia, 0, CHATS);
  for (let n = 0; n < 100; n++) await chats[0]?.send(`Earlier message ${n}`);
  const page = await open(mia, chats[0]?.path);
  await conversationPane(page).tab("Reply");
  let isTyping = true;
  const traffic = (async () => {
    // Each customer writes every ten seconds.
    for (let n = 0; isTyping; n++) await Promise.all([chats[n % CHATS]?.send("And another thing"), delay(500)]);
  })();
  report("keystroke to painted frame", await timeTyping(page));
  // The time includes the wait for the display's next frame, which no page can avoid.
  await page.goto("data:text/html,<textarea></textarea>");
  await page.getByRole("textbox").click();
  report("the same in an empty page", await timeTyping(page));
  isTyping = false;
  await traffic;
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
