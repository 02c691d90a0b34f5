// The wallboard: asked for every second, and only what has changed is drawn again.

import { byName, get, learnNodes, session } from "/web/office/api.js";
import { customerName, openAgent, openConversation } from "/web/office/conversation.js";
import { button, buttons, keyed, panel, presenceOf, put, quiet, table, tiles, timeOf } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

const EVERY_MS = 1000;
const STATES = ["free", "busy", "away", "draining", "disconnected"];

const stateOf = ({ presence, load }) => (presence === "available" ? (load ? "busy" : "free") : presenceOf(presence));
const isLate = (queue) => queue.longest_wait_ms > queue.sla_threshold_ms;
const isAlone = (queue) => queue.waiting > 0 && !queue.available;

function agentTile() {
  let shown = {};
  const [name, load] = [element("span"), element("b")];
  const made = make("button", { type: "button", onclick: () => openAgent(shown) }, name, load);
  made.show = (agent) => {
    if (agent.state !== shown.state || agent.load !== shown.load || agent.name !== shown.name) {
      put(name, "textContent", agent.name);
      load.textContent = agent.load || "";
      Object.assign(made, { className: agent.state, title: `${agent.name}: ${label(agent.state)}` });
    }
    shown = agent;
  };
  return made;
}

function agentsPanel() {
  const grid = make("div", { className: "agents" });
  const draw = keyed(grid, ({ id }) => id, agentTile);
  const counts = [...STATES, "offline"].map((state) => element("span", state));
  const made = panel(t("Agents"), make("p", { className: "legend", id: "presences" }, ...counts), grid);
  made.show = ({ agents, presences }) => {
    for (const agent of agents) agent.state = stateOf(agent);
    for (const node of counts) {
      const state = node.className;
      put(node, "textContent", `${label(state)} ${presences[state] ?? agents.filter((agent) => agent.state === state).length}`);
    }
    const there = agents.filter(({ state }) => state !== "offline");
    grid.classList.toggle("many", there.length > 120);
    draw(there.sort(byName));
  };
  return made;
}

async function show({ root, params, go, signal, command }) {
  command(`kaiwa report --tenant ${session.tenant} --live`);
  const isWall = Boolean(params.wall);
  const totals = tiles(["waiting", "longest_wait_ms", "offers", "serving", "service_level", "average_speed_of_answer_ms", "abandoned", "occupancy"]);
  const queues = table([
    { name: "queue", text: ({ name, open }) => (open ? name : `${name} (${t("closed")})`) },
    "waiting",
    { name: "longest_wait_ms", open: ({ first }) => openConversation(first), mark: (queue) => isLate(queue) && "late" },
    "offers",
    "serving",
    { name: "available", mark: (queue) => isAlone(queue) && "late" },
    "service_level",
    "abandoned",
  ], [], { key: ({ id }) => id });
  const longest = table([
    { name: "customer", text: customerName, open: ({ conversation }) => openConversation(conversation) },
    { name: "queue", text: ({ name }) => name },
    "waited_ms",
  ], [], { key: ({ conversation }) => conversation, empty: t("Nobody waits.") });
  const [agents, since] = [agentsPanel(), quiet("")];
  const stale = make("p", { className: "banner", role: "alert", hidden: true });
  const wall = button(isWall ? t("Leave the wall screen") : t("Wall screen"), () => go({ wall: isWall ? null : 1 }));
  root.append(stale, totals, make("div", { className: "live" },
    Object.assign(panel(t("Queues"), queues), { id: "queues" }), Object.assign(panel(t("Longest waits"), longest), { id: "longest" }), agents), buttons(wall, since));

  let lastMs;
  const look = async () => {
    const now = await get("/reports/wallboard", {}, { quiet: Boolean(lastMs), within_ms: 5000 });
    learnNodes(now.nodes);
    lastMs = now.at_ms;
    totals.show({ ...now.now, ...now.recent });
    const rows = now.queues.map((queue) => ({ ...queue, ...queue.now, ...queue.recent })).sort(byName);
    // Nobody scrolls on a wall.
    queues.show(isWall ? rows.sort((a, b) => (isLate(b) || isAlone(b)) - (isLate(a) || isAlone(a))) : rows);
    longest.show(now.longest.map((one) => ({ ...one, name: rows.find(({ id }) => id === one.queue)?.name })));
    agents.show(now);
    put(since, "textContent", t("Service level, speed of answer, abandons and occupancy since {}.", timeOf(now.from_ms)));
  };
  const again = async () => {
    if (signal.aborted) return;
    const began = performance.now();
    const wrong = document.hidden ? null : await look().catch((error) => error);
    put(stale, "hidden", !wrong);
    if (wrong) put(stale, "textContent", `${wrong.message} ${t("This is how it was at {}.", timeOf(lastMs))}`);
    setTimeout(again, EVERY_MS - (performance.now() - began));
  };
  await look();
  setTimeout(again, EVERY_MS);
}

export const board = {
  title: t("Wallboard"),
  about: t("Who waits, and who is there, every second. A wait that is past its queue's target is marked: click it to learn why."),
  means: ["WallboardCounts", "ReportRow"],
  doc: "supervisors/dashboard.md",
  show,
};
