// From an empty cluster to the first chat. Every step may be repeated: after a mistake the same button goes on.

import { deskLink } from "/web/office/agents.js";
import { call, clusterStatus, get, newId, of, publicAddress, session } from "/web/office/api.js";
import { form } from "/web/office/form.js";
import { officeHours } from "/web/office/hours.js";
import { emailSettings, widgetTag, widgetTrial } from "/web/office/kinds.js";
import { button, buttons, copyable, dateOf, panel, put, quiet, select } from "/web/office/look.js";
import { t } from "/web/office/words.js";
import { make } from "/web/parts.js";

const WIDGET = "site";

async function makeCluster({ root, go, command }, node) {
  command(`kaiwa cluster init --node ${node}=127.0.0.1:7000`);
  const asked = await form("InitBody", { nodes: [{ id: node, address: "127.0.0.1:7000" }] }, () => {});
  const begin = () => asked.reportValidity() && call("POST", "/v1/admin/cluster/init", asked.value).then(() => go({}));
  root.append(panel(t("This node is in no cluster yet"), quiet(t("Name all nodes, each with the address of its node.cluster_listen.")), asked, buttons(button(t("Make the cluster"), begin, "primary"))));
}

function questions() {
  const ask = (text, name, more) => make("label", {}, text, make("input", { name, required: true, maxLength: 64, ...more }));
  const times = Object.assign(buttons(ask(t("From"), "from", { type: "time", value: "09:00" }), ask(t("To"), "to", { type: "time", value: "17:00" }), quiet(officeHours("").time_zone)), { hidden: true });
  const days = select("days", [["", t("Always open")], [5, t("Monday to Friday")], [6, t("Monday to Saturday")], [7, t("Every day")]], "", (chosen) => (times.hidden = !chosen));
  return make("form", { className: "stack", onsubmit: (event) => event.preventDefault() },
    ask(t("What is your company called?"), "company"),
    make("label", {}, t("When do you answer?"), days), times,
    ask(t("The first queue, in which customers wait"), "queue", { value: "support" }),
    ask(t("Who answers? Names with commas between them; the first is a supervisor"), "agents", { maxLength: 2000 }),
    ask(t("The address of your site, if you know it already"), "site", { type: "url", required: false, maxLength: 200 }));
}

/**
 * Returns `{ queue }` if the guide should complete `tenant` instead of creating another one. `kaiwa start` creates a
 * workspace without queues, and the mailbox wizard adds the queue "Support" without agents.
 */
async function unfinishedWorkspace(tenant) {
  const list = async (name) => (await call("GET", `/v1/admin/tenants/${tenant}/${name}`))[name];
  const [queue, ...others] = await list("queues");
  if (!queue) return {};
  if (others.length || queue.settings.name !== "Support" || (await list("rules")).length) return undefined;
  return (await list("agents")).some(({ settings }) => settings.queues?.length) ? undefined : { queue };
}

/** Gives the agents, with their links. `idOf(prefix, name)` is the same each time. */
async function setUp({ company, days, from, to, queue, agents, site }, idOf) {
  const minute = (time) => time.slice(0, 2) * 60 + Number(time.slice(3));
  const people = [...new Set(agents.split(/[,、，]/).map((name) => name.trim()).filter(Boolean))];
  const hours = { from_minute: minute(from), to_minute: minute(to) || 1440 };
  if (!people.length) throw new Error(t("Name at least one agent."));
  if (days && hours.from_minute >= hours.to_minute) throw new Error(t("The hours have to end after they begin."));
  const { tenants } = await call("GET", "/v1/admin/tenants", undefined, { quiet: true });
  const unfinished = tenants.length === 1 ? await unfinishedWorkspace(tenants[0].id) : undefined;
  if (unfinished) {
    idOf("ten", undefined, tenants[0].id);
    idOf("que", undefined, unfinished.queue?.id);
  }
  if (tenants.some(({ id, name }) => name === company && id !== idOf("ten"))) throw new Error(t("There is a tenant of this name."));
  session.tenant = idOf("ten");
  await call("PUT", of(""), { name: company });
  if (days) await call("PUT", of(`/calendars/${idOf("cal")}`), officeHours("office", Number(days), hours));
  await call("PUT", of(`/queues/${idOf("que")}`), { ...unfinished?.queue?.settings, name: queue, ...(days ? { calendar: idOf("cal"), when_closed: "wait" } : {}) });
  const links = [];
  const { agents: members } = await get("/agents");
  for (const name of people) {
    const owner = members.find(({ settings }) => settings.name === name && settings.role === "owner");
    if (owner) idOf("agt", name, owner.id);
    await call("PUT", of(`/agents/${idOf("agt", name)}`), { name, queues: [idOf("que")], role: owner ? "owner" : name === people[0] ? "supervisor" : "agent" });
    links.push({ name, ...(await deskLink(idOf("agt", name))) });
  }
  // Said now, so that a second queue changes nothing by itself.
  await call("PUT", of("/rules"), { rules: [], fallback: { queues: [idOf("que")] } });
  const origins = [await publicAddress(), ...(site ? [new URL(site).origin] : [])];
  await call("PUT", of(`/resources/widget/${WIDGET}`), { origins, title: { en: company } });
  return links;
}

async function firstChat({ root, signal }, [mine, ...others]) {
  const address = await publicAddress();
  const state = make("p", { id: "progress", className: "banner", role: "status" });
  const today = buttons(button(t("Open all of today"), async () => {
    const [{ id, settings }] = (await get("/calendars")).calendars;
    await call("PUT", of(`/calendars/${id}`), { ...settings, exceptions: [{ date: dateOf(new Date()), hours: [{ from_minute: 0, to_minute: 1440 }] }] });
  }, "primary"));
  const look = async () => {
    const { now, recent, queues } = await get("/reports/wallboard", {}, { quiet: true });
    put(today, "hidden", queues[0].open);
    put(state, "textContent", recent.answered ? t("Your first chat has been answered. All is set up.")
      : !queues[0].open ? t("You are closed now, so customers wait for the opening.")
        : !now.available ? t("Nobody has signed in at a desk yet.") : now.waiting + now.serving ? t("A customer is there: accept, and answer.") : t("Waiting for the first customer."));
  };
  await look();
  const looking = setInterval(() => look().catch(() => {}), 1000); // the next look may have an answer
  signal.addEventListener("abort", () => clearInterval(looking));
  root.replaceChildren(state, today,
    panel(`1. ${t("Open your desk, and sign in")}`, make("a", { href: mine.link, target: "_blank", rel: "noopener" }, t("The desk of {}", mine.name))),
    panel(`2. ${t("Ask something, and answer it")}`, widgetTrial(address, WIDGET)),
    panel(`3. ${t("Put this tag on your pages:")}`, widgetTag(address, WIDGET), make("a", { href: `?page=widget&id=${WIDGET}` }, t("Its look, and the sites that may have it"))),
    others.length ? panel(`4. ${t("Send your colleagues their links")}`, quiet(t("They hold for a day. New ones are under Agents; your company's login is under Roles and login.")),
      ...others.map(({ name, link }) => make("details", {}, make("summary", {}, name), copyable(link)))) : "",
    await emailSettings());
}

async function show(view) {
  const { cluster, node } = await clusterStatus();
  view.root.classList.add("narrow");
  if (!cluster) return makeCluster(view, node);
  view.command("kaiwa tenant load tenant.toml");
  const [asked, ids] = [questions(), {}];
  const begin = async () => {
    if (!asked.reportValidity()) return;
    const links = await setUp(Object.fromEntries(new FormData(asked)), (prefix, name, existing) => (ids[`${prefix} ${name}`] ??= existing ?? newId(prefix)));
    await view.tenantMade();
    await firstChat(view, links);
  };
  asked.append(buttons(Object.assign(button(t("Set it up"), begin, "primary"), { type: "submit" })));
  return view.root.append(panel("", asked));
}

export const guide = {
  title: t("Set up a contact center"),
  about: t("Five answers make a tenant with a queue, agents and a chat for your site. All of it can be changed later."),
  doc: "supervisors/dashboard.md",
  show,
};
