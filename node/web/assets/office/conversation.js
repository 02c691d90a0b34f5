// One conversation, from wherever it is named: why it waits or went where it went, why not to another, and what can be done about it.

import { call, can, get, isAdmin, names, of, session } from "/web/office/api.js";
import { button, buttons, list, popup, quiet, select, table, timeOf, trouble, when } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";
import { plain } from "/web/rich.js";
import { credential, withCredential } from "/web/session.js";

/** With more agents than this they are in a list. */
const BUTTONS_MAX = 12;

export const customerName = ({ conversation, customer, attributes }) =>
  (customer ? displayName(customer, attributes) : conversation);

/** `known`: sentences that the page has of it. */
export async function openConversation(id, known = []) {
  const path = `/conversations/${id}`;
  const [it, why, { queues, agents }] = await Promise.all([get(path), get(`${path}/explanation`), names()]);
  const waits = ["waiting", "offered"].includes(it.phase);
  const act = (text, what, body) => (can("conversations:manage") ? button(text, () => call("POST", of(`${path}/${what}`), body).then(() => shown.close())) : "");

  const answer = make("div", { id: "why-not", role: "status" });
  const whyNot = async (agent) => {
    const { sentences } = await get(`${path}/explanation`, { agent });
    const theirs = sentences.filter((one) => !why.sentences.includes(one) && one.includes(agents[agent]));
    answer.replaceChildren(list(theirs.length ? theirs : sentences.slice(0, 1)), waits ? buttons(act(t("Give it to {}", agents[agent]), "assign", { agent })) : "");
  };
  const others = Object.entries(agents).filter(([agent]) => agent !== it.agent);
  const whom = others.length <= BUTTONS_MAX
    ? buttons(...others.map(([agent, name]) => button(name, () => whyNot(agent))))
    : make("label", {}, t("Agent"), select("agent", others, null, (agent) => whyNot(agent).catch((error) => answer.replaceChildren(trouble(error)))));

  const transcript = make("ol", { className: "entries", hidden: true });
  const read = async () => {
    const { entries } = await get(`${path}/export`);
    transcript.replaceChildren(...entries.map((entry) => said(entry, { queues, agents })));
    transcript.hidden = false;
  };
  // The session cookie works only on the node that served this page.
  const monitor = make("a", { href: `${credential.isEmbedded ? session.nodes[0] : ""}/conversations/${id}` }, t("Open in the inbox"));
  const facts = [label(it.phase), agents[it.agent], queues[it.queue], it.channel, t("priority {}", it.priority), it.rule && t("rule “{}”", it.rule), when(it.started_at_ms)];
  const shown = popup(customerName(it), quiet(facts.filter(Boolean).join(" · ")),
    element("h3", "", waits ? t("Why do they wait?") : t("Why did it go so?")), Object.assign(list([...known, ...why.sentences]), { id: "why" }),
    ...(waits || why.decided ? [element("h3", "", t("Why not that agent?")), whom, answer] : []),
    buttons(
      waits ? act(t("Serve them next"), "override", { change: "expedite" }) : "",
      isAdmin ? "" : button(t("Read it"), read),
      !isAdmin && it.phase === "assigned" && can("conversations:manage") && can("conversations:handle") ? withCredential(monitor) : ""),
    transcript, element("code", "quiet", `kaiwa explain ${id}`));
}

function said({ at_ms, content: { kind, author, agent, queue, body } }, { queues, agents }) {
  const who = agents[agent ?? author?.agent];
  if (!body) return element("li", "entry event", [label(kind), who, queues[queue], timeOf(at_ms)].filter(Boolean).join(" · "));
  return make("li", { className: `entry${author?.role === "customer" ? "" : " mine"}${author ? "" : " note"}` },
    plain(body), element("small", "", [who, timeOf(at_ms)].filter(Boolean).join(" · ")));
}

/** What an agent has now. */
export function openAgent({ id, name, state, presence }) {
  const shown = popup(name, quiet([label(state), presence.away].filter(Boolean).join(": ")));
  const columns = [
    { name: "customer", text: customerName, open: ({ conversation }) => openConversation(conversation) },
    { name: "state", text: ({ phase }) => label(phase) },
    { name: "started_at_ms", text: ({ started_at_ms }) => when(started_at_ms) },
  ];
  get("/conversations", { agent: id })
    .then(({ conversations }) => table(columns, conversations, { empty: t("No conversations.") }), trouble)
    .then((theirs) => shown.append(theirs));
}

/** Returns the name or email address that a customer gave, or else a short form of their ID. */
function displayName(customer, attributes = {}) {
  const given = (name) => attributes[`staff.${name}`] ?? attributes[`token.${name}`] ?? attributes[name];
  const name = given("name") ?? given("email");
  if (name) return String(name);
  return /^visitor-[0-9a-f]{20}$/.test(customer) ? `${t("Visitor")} ${customer.slice(8, 12)}` : customer;
}
