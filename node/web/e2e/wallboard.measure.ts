// Measures the CPU cost of a large wallboard, in the browser and on the leader.

import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { stringify } from "smol-toml";
import { checkScreen, expect, type Page, Person, PHONE, type Schemas, test, type Workspace, waitFor } from "./support";
import { dashboard } from "./support/live";
import { median, summarize } from "./support/statistics";

const AGENTS = 1000;
const QUEUES = 50;
const CONVERSATIONS = 1300;
const ARRIVALS_PER_SECOND = 20;
const WALLBOARDS = 10;
const ROUNDS = 5;
const SAMPLE_MS = 8000;
const SCREEN = { width: 1920, height: 1080 };

const times = <T>(length: number, make: (index: number) => T) => Array.from({ length }, (_, index) => make(index));

test.use({
  nodes: 3,
  viewport: SCREEN,
  tenantFile: stringify({
    queue: times(QUEUES, (n) => ({ name: `queue ${n}`, auto_accept: true, sla_threshold: "10s" })),
    rule: times(QUEUES, (n) => ({ name: `to ${n}`, when: `attributes.to == ${n}`, queues: [`queue ${n}`] })),
    agent: times(AGENTS, (n) => ({
      name: `agent ${n}`,
      queues: [`queue ${n % QUEUES}`],
      role: n < WALLBOARDS ? "supervisor" : "agent",
      channels: { web_chat: { concurrent_max: 2 } },
    })),
    fallback: { queues: ["queue 0"] },
  }),
});

/** Returns the average number of cores used during one sample. `cpuSeconds` returns cumulative CPU time. */
async function sampleCores(cpuSeconds: () => number | Promise<number>) {
  const [before, startedMs] = [await cpuSeconds(), performance.now()];
  await delay(SAMPLE_MS);
  return ((await cpuSeconds()) - before) / ((performance.now() - startedMs) / 1000);
}

const updates = new WeakMap<Page, number>();
const countUpdates = (page: Page) => updates.get(page) ?? 0;

/** Counts the boards that a page receives. Call it before the page loads. */
function observeUpdates(page: Page) {
  page.on("websocket", (socket) =>
    socket.on(
      "framereceived",
      ({ payload }) => payload.includes('"board":') && updates.set(page, countUpdates(page) + 1),
    ),
  );
}

/** Fills the queues through the node at `url`, and then replaces conversations at a constant rate. */
async function startTraffic(workspace: Workspace, url: string) {
  const as = (role: string, name: string) => new Person(() => url, workspace.token(role, name), name);
  const active: { customer: Person; path: string }[] = [];
  const latenciesMs: number[] = [];
  let count = 0;
  const arrive = async () => {
    const [customer, startedMs] = [as("customer", `customer ${count++}`), performance.now()];
    // The skew makes the first queues exceed their capacity.
    const attributes = { to: Math.floor(QUEUES * Math.random() ** 1.4) };
    const { receipt } = await customer.post<Schemas["StartConversationResponse"]>("/v1/conversations", { attributes });
    latenciesMs.push(performance.now() - startedMs);
    active.push({ customer, path: `/v1/conversations/${receipt.conversation}` });
  };
  const leave = async () => {
    for (const { customer, path } of active.splice(Math.random() * active.length, 1)) {
      const { agent_name } = await customer.get<Schemas["Conversation"]>(path);
      if (agent_name) await as("agent", agent_name).post(`${path}/messages`, { body: { text: "Gladly." } });
      await customer.post(`${path}/close`);
    }
  };
  for (let first = 0; first < AGENTS; first += 20) {
    await Promise.all(times(20, (n) => as("agent", `agent ${first + n}`).post("/v1/me/sign-in")));
  }
  while (count < CONVERSATIONS) await Promise.all(times(20, arrive));
  const timer = setInterval(() => arrive().then(leave).catch(console.error), 1000 / ARRIVALS_PER_SECOND);
  return { latenciesMs, stop: () => clearInterval(timer) };
}

test("CPU cost of a wallboard", async ({ workspace, browser, open, newPage }) => {
  test.setTimeout(900_000);
  const leader = await workspace.leader();
  const traffic = await startTraffic(workspace, leader.url);
  const openWallboard = async (index: number, path = "/live?mode=tv") => {
    const page = await newPage({ baseURL: leader.url });
    observeUpdates(page);
    await open(workspace.staff(`agent ${index}`, "supervisor"), path, { node: leader, page });
    await expect(dashboard(page).stat("Available agents")).toHaveText(/\d{3}/, { timeout: 30_000 });
    return page;
  };

  const session = await browser.newBrowserCDPSession();
  const browserSeconds = async () =>
    (await session.send("SystemInfo.getProcessInfo")).processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
  for (const [layout, path] of Object.entries({ tv: "/live?mode=tv", desktop: "/live" })) {
    const page = await openWallboard(0, path);
    const before = countUpdates(page);
    const cores: number[] = [];
    while (cores.length < 3) cores.push(await sampleCores(browserSeconds));
    const count = countUpdates(page) - before;
    console.log(
      `${layout} layout: ${summarize(cores, 3)} browser cores, ${count} updates in ${(3 * SAMPLE_MS) / 1000} s`,
    );
    if (process.env.KAIWA_SHOTS) await checkScreen(page, `large-${layout}`, { sizes: [SCREEN, PHONE] });
    await page.close();
  }

  const leaderSeconds = () => {
    const [user, system] = readFileSync(`/proc/${leader.process.child.pid}/stat`, "utf8").split(" ").slice(13);
    return (Number(user) + Number(system)) / 100;
  };
  const cases = [0, WALLBOARDS].map((wallboards) => ({ wallboards, cores: [] as number[], ms: [] as number[] }));
  for (const { wallboards, cores, ms } of times(ROUNDS, () => cases).flat()) {
    const pages: Page[] = [];
    while (pages.length < wallboards) pages.push(await openWallboard(pages.length));
    traffic.latenciesMs.length = 0;
    cores.push(await sampleCores(leaderSeconds));
    ms.push(median(traffic.latenciesMs));
    if (pages[0]) expect(countUpdates(pages[0]), "updates").toBeGreaterThanOrEqual(SAMPLE_MS / 1000);
    await Promise.all(pages.map((page) => page.close()));
  }
  for (const { wallboards, cores, ms } of cases) {
    console.log(
      `${wallboards} wallboards: ${summarize(cores, 3)} leader cores, ${summarize(ms, 1)} ms to start a chat`,
    );
  }

  traffic.stop();
  const page = await openWallboard(0);
  await leader.kill();
  const [before, killedMs] = [countUpdates(page), Date.now()];
  await waitFor("two more updates", () => countUpdates(page) > before + 1, 20_000);
  console.log(`killed the wallboard's node: two more updates after ${Date.now() - killedMs} ms`);
});
