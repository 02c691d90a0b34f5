// Measures the CPU cost of a wallboard with 1,000 agents and 50 queues, in the browser and on the leader. Alternates
// between no wallboards and ten that all poll the leader, and then kills the leader. Run it with a release build on an
// idle machine.

import { readFileSync } from "node:fs";
import { pause, until } from "./chrome.mjs";
import { play, rest, shot, soon } from "./scene.mjs";

const [AGENTS, QUEUES, BOARDS, TURNS, TURN_MS] = [1000, 50, 10, 5, 8000];
/** New customers per second, and the number of concurrent customers. */
const [RATE, CROWD] = [20, 1300];

const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];
const spread = (values, places) => `${median(values).toFixed(places)} (${Math.min(...values).toFixed(places)} – ${Math.max(...values).toFixed(places)})`;

const CENTRE = [
  '[tenant]\nname = "Large"',
  ...times(QUEUES, (at) => `[[queue]]\nname = "queue ${at}"\nauto_accept = true\nsla_threshold = "10s"`),
  ...times(QUEUES, (at) => `[[rule]]\nname = "to ${at}"\nwhen = "attributes.to == ${at}"\nqueues = ["queue ${at}"]`),
  ...times(AGENTS, (at) => `[[agent]]\nname = "agent ${at}"\nqueues = ["queue ${at % QUEUES}"]\nrole = "${at < BOARDS ? "supervisor" : "agent"}"\nchannels = { web_chat = { concurrent_max = 2 } }`),
  '[fallback]\nqueues = ["queue 0"]',
].join("\n");

/** Returns the average CPU cores used over `TURN_MS`. `seconds()` returns the cumulative CPU time in seconds. */
async function cores(seconds) {
  const [before, began] = [await seconds(), performance.now()];
  await pause(TURN_MS);
  return ((await seconds()) - before) / ((performance.now() - began) / 1000);
}

await play("wallboard", async (scene) => {
  const { chrome, cluster } = scene;
  scene.load(CENTRE);
  const { id: leader, api: node } = await scene.leader();
  const as = (role, who, path, body) => rest(`${node}/v1${path}`, scene.token(role, who), body);
  for (let at = 0; at < AGENTS; at += 20) await Promise.all(times(20, (more) => as("agent", `agent ${at + more}`, "/me/sign-in", {})));

  // Skew the traffic so that the first queues exceed their capacity.
  let [count, waits] = [0, []];
  const crowd = [];
  const comes = async () => {
    const [who, began] = [`customer ${count++}`, performance.now()];
    const { receipt } = await as("customer", who, "/conversations", { channel: "web_chat", attributes: { to: Math.floor(QUEUES * Math.random() ** 1.4) } });
    waits.push(performance.now() - began);
    crowd.push([who, `/conversations/${receipt.conversation}`]);
  };
  const goes = async () => {
    const [[who, path]] = crowd.splice(Math.random() * crowd.length, 1);
    const { agent_name } = await as("customer", who, path);
    if (agent_name) await as("agent", agent_name, `${path}/messages`, { body: { text: "Gladly." } });
    await as("customer", who, `${path}/close`, {});
  };
  while (count < CROWD) await Promise.all(times(20, comes));
  const traffic = setInterval(() => comes().then(goes).catch((error) => console.error(error.message)), 1000 / RATE);
  scene.after(() => clearInterval(traffic));

  const link = (at, query = "?wall=1") => `${node}/console${query}#token=${scene.token("supervisor", `agent ${at}`)}`;
  const close = (tab) => chrome.ask("Target.closeTarget", { targetId: tab.target });
  // Use separate windows, because background tabs do not poll.
  const open = async (url) => {
    const tab = await chrome.open(url, { newWindow: true, width: 1920, height: 1080 });
    await soon("all agents are shown", () => tab.run(`document.querySelector(".agents")?.children.length === ${AGENTS}`));
    return tab;
  };
  const updates = (tab) => tab.run(`performance.getEntriesByType("resource").filter(({ name, responseStatus }) => name.endsWith("/wallboard") && responseStatus === 200).length`);
  const ofBrowser = async () => (await chrome.ask("SystemInfo.getProcessInfo")).processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
  for (const [name, query] of [["wall", "?wall=1"], ["desk", ""]]) {
    const [tab, taken] = [await open(link(0, query)), []];
    const before = await updates(tab);
    while (taken.length < 3) taken.push(await cores(ofBrowser));
    console.log(`${name} layout, all browser processes: ${spread(taken, 3)} cores, ${(await updates(tab)) - before} updates in ${(3 * TURN_MS) / 1000} s`);
    if (shot(name)) await tab.look(shot(`large-${name}`), { light: [1920, 1080], dark: [1920, 1080], phone: [360, 780] });
    await close(tab);
  }

  const ofLeader = () => readFileSync(`/proc/${cluster.pids.get(leader)}/stat`, "utf8").split(" ").slice(13, 15).reduce((sum, ticks) => sum + ticks / 100, 0);
  const runs = [0, BOARDS].map((boards) => ({ boards, taken: [], acknowledged: [] }));
  for (const { boards, taken, acknowledged } of times(TURNS, () => runs).flat()) {
    const tabs = [];
    while (tabs.length < boards) tabs.push(await open(link(tabs.length)));
    waits = [];
    taken.push(await cores(ofLeader));
    acknowledged.push(median(waits));
    if (boards && (await updates(tabs[0])) < TURN_MS / 1000) throw new Error("a wallboard has stopped updating");
    await Promise.all(tabs.map(close));
  }
  for (const { boards, taken, acknowledged } of runs) console.log(`${boards} wallboards: the leader uses ${spread(taken, 3)} cores; starting a conversation takes ${spread(acknowledged, 1)} ms`);

  clearInterval(traffic);
  const tab = await open(link(0));
  await cluster.kill(leader);
  const before = await updates(tab);
  console.log(`killed the wallboard's node: two more updates after ${(await until("the wallboard updates again", 20000, async () => (await updates(tab)) > before + 1)).ms} ms`);
});
