// Agents: what they serve and can do, their role, and how they get in.

import { byName, call, can, every, get, newId, of, publicAddress, readablePolicy, session } from "/web/office/api.js";
import { form } from "/web/office/form.js";
import { accountPanel } from "/web/office/invitations.js";
import { button, buttons, copyable, panel, plain, popup, presenceOf, quiet, risky, table, when } from "/web/office/look.js";
import { choicesOf } from "/web/office/policy.js";
import { label, t } from "/web/office/words.js";
import { make } from "/web/parts.js";

const SHOWN_MAX = 200;
const LINK_HOURS = 24;

/** Returns the settings of a new agent, with the API's default capacity spelled out so that the form shows it. */
export const newAgent = (name, queues) => ({
  name,
  queues,
  capacity: { total: 3, channels: { web_chat: { concurrent_max: 3 }, voice: { concurrent_max: 1, exclusive: true } }, other_channels: true },
});

/** With which an agent opens their desk: { link, expires_at_ms }. */
export async function deskLink(agent) {
  const { token, expires_at_ms } = await call("POST", of(`/agents/${agent}/token`), { hours: LINK_HOURS });
  return { link: `${await publicAddress()}/inbox#token=${token}`, expires_at_ms };
}

export const loading = () => `kaiwa tenant export ${session.tenant} > tenant.toml\nkaiwa tenant load tenant.toml`;

async function showAll({ root, go }, policy) {
  const all = (await every("/agents", "agents")).map(({ id, presence, settings: { name, role, teams, queues, memberships = {}, skills } }) => ({
    id,
    name,
    role: label(role),
    teams: teams.join(", "),
    queues: [...new Set([...queues, ...Object.keys(memberships)])].map((queue) => policy.queues[queue]?.name).sort().join(", "),
    skills: Object.entries(skills).map((skill) => skill.join(" ")).join(", "),
    state: label(presenceOf(presence)),
  })).sort(byName);
  const texts = ["name", "role", "teams", "queues", "skills", "state"];
  const [rows, more] = [table([plain("name", ({ id }) => go({ id })), ...texts.slice(1).map((name) => plain(name))], []), quiet("")];
  const find = (text) => {
    const found = all.filter((one) => texts.some((name) => one[name].toLowerCase().includes(text.toLowerCase())));
    rows.show(found.slice(0, SHOWN_MAX));
    more.textContent = found.length > SHOWN_MAX ? t("And {} more: search for them.", found.length - SHOWN_MAX) : "";
  };
  find("");
  const search = make("input", { type: "search", placeholder: t("Search"), ariaLabel: t("Search"), oninput: () => find(search.value) });
  root.append(panel("", buttons(can("members:write") ? button(t("New"), () => go({ id: "new" }), "primary") : "", search), rows, more));
}

async function access({ go }, id, name) {
  const { disabled } = await get(`/agents/${id}/access`);
  const turn = () => call("PUT", of(`/agents/${id}/access`), { disabled: !disabled }).then(() => go({}, t("Saved.")));
  const invite = async () => {
    const { link, expires_at_ms } = await deskLink(id);
    popup(t("A link to the desk"), quiet(t("Whoever has it works as {}, until {}.", name, when(expires_at_ms))), copyable(link));
  };
  return panel(t("Access"), disabled
    ? buttons(t("They are locked out."), button(t("Let them in again"), turn))
    : buttons(button(t("A link to the desk"), invite), risky(t("Lock out"), t("Lock {} out at once?", name), turn)));
}

async function showOne(view, policy) {
  const { root, params, go } = view;
  const isNew = params.id === "new";
  const id = isNew ? newId("agt") : params.id;
  const [{ roles }, teams] = await Promise.all([get("/roles"), every("/resources/team", "resources")]);
  const known = { ...choicesOf(policy), role: roles.map(({ name, built_in }) => [name, built_in ? label(name) : name]), teams: teams.map(({ name }) => [name, name]) };
  const settings = isNew ? newAgent("", known.que.slice(0, 1).map(([queue]) => queue)) : (await get(`/agents/${id}`)).settings;
  const edited = await form("AgentBody", settings, view.edited, { known, first: ["name", "role", "teams", "queues", "skills", "capacity"] });
  const save = async (force) => {
    if (!edited.reportValidity()) return;
    // A membership alone would keep them in a queue that was taken from the list.
    const { queues = [], memberships = {} } = edited.value;
    const kept = Object.entries(memberships).filter(([queue]) => queues.includes(queue) || !settings.queues.includes(queue));
    await call("PUT", of(`/agents/${id}`, { force }), { ...edited.value, memberships: Object.fromEntries(kept) }).catch((error) => {
      anyway.hidden = error.code !== "would_be_unroutable";
      throw error;
    });
    go({ id: null }, t("Saved."));
  };
  const anyway = Object.assign(button(t("Save anyway"), () => save(true)), { hidden: true });
  const remove = risky(t("Remove"), t("Remove {}?", settings.name), () => call("DELETE", of(`/agents/${id}`)).then(() => go({ id: null }, t("Removed."))));
  const [back, canEdit] = [button(t("Back"), () => go({ id: null })), can("members:write")];
  root.append(panel("", edited, canEdit ? buttons(button(t("Save"), () => save(), "primary"), anyway, back, isNew ? "" : remove) : buttons(back)),
    isNew ? "" : await accountPanel(go, id, settings.name), isNew || !canEdit ? "" : await access(view, id, settings.name));
}

export const agents = {
  title: t("Agents"),
  about: t("Who serves which queues, with which skills, and how many conversations at once."),
  doc: "administrators/routing.md#capacity",
  async show(view) {
    view.command(loading());
    await (view.params.id ? showOne : showAll)(view, await readablePolicy());
  },
};
