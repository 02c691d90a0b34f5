// Queues, skills, rules and hours are one policy. Their pages change one draft, which is checked and compared before it is saved, all at once.

import { byName, call, can, every, get, names, newId, of, session } from "/web/office/api.js";
import { duration, form } from "/web/office/form.js";
import { calendarView, officeHours } from "/web/office/hours.js";
import { button, buttons, list, panel, plain, popup, quiet, sideBySide, table, trouble, when } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

export const FIRST = { queue: ["name", "sla_threshold_ms", "calendar", "assignment_method", "offer_timeout_ms", "auto_accept", "greeting", "order", "when_closed"] };

export const draft = {
  policy: null,
  version: 0, // that it began with
  saved: "null",
  changed: () => {},

  isChanged: () => JSON.stringify(draft.policy) !== draft.saved,
  isValid: () => [...document.querySelectorAll("main form:not(#tester form)")].every((one) => one.reportValidity()),

  /** The policy in force, unless something has been changed. */
  async load() {
    const now = draft.isChanged() ? null : await get("/policy");
    if (now && !draft.isChanged()) Object.assign(draft, now, { saved: JSON.stringify(now.policy) });
    return draft.policy;
  },

  /** How a part of it is changed, or with `undefined` removed. */
  sets: (holder, key) => (value) => {
    if (value === undefined) delete holder[key];
    else holder[key] = value;
    draft.changed();
  },

  discard() {
    Object.assign(draft, { policy: null, saved: "null" }).changed();
  },
};

const named = (all) => Object.entries(all).map(([id, one]) => ({ ...one, id })).sort(byName);

/** What forms may name. */
export function choicesOf({ queues, calendars, skills }, agents = {}) {
  const options = (all) => named(all).map(({ id, name }) => [id, name]);
  return { que: options(queues), cal: options(calendars), skill: Object.keys(skills).map((name) => [name, name]), agt: Object.entries(agents) };
}

const COMMAND = () => `kaiwa policy show --tenant ${session.tenant} > policy.toml\nkaiwa policy diff policy.toml --tenant ${session.tenant}\nkaiwa policy apply policy.toml --tenant ${session.tenant}`;

/** What every page here begins with. */
async function begin({ command }) {
  command(COMMAND());
  const [policy, { agents }] = await Promise.all([draft.load(), names()]);
  return { policy, known: choicesOf(policy, agents) };
}

// ---- before it is saved

function written(value, name) {
  if (value == null) return "–";
  if (typeof value === "number" && name.endsWith("_ms")) return duration(value);
  if (typeof value !== "object") return String(value);
  if (Array.isArray(value)) return `[${value.map((one) => written(one, name)).join(", ")}]`;
  const said = Object.entries(value).filter(([, one]) => one && one.length !== 0);
  return `{ ${said.map(([key, one]) => `${key}: ${written(one, key)}`).join(", ")} }`;
}

const difference = (changes) => Object.assign(table([plain("path"), ...["before", "after"].map((name) =>
  ({ name, text: (change) => written(change[name], change.path), mark: () => name }))], changes, { empty: t("Nothing differs.") }), { id: "changes" });

const lint = (findings) => (findings.length
  ? make("ul", { className: "findings" }, ...findings.map(({ severity, of: what, message, code }) =>
    make("li", { className: severity }, element("strong", "", `${label(severity)} · ${what}: `), `${message} (${code})`)))
  : quiet(t("The checks find nothing wrong.")));

/** Shows what would change and what is wrong with that, and saves it when told to. */
export async function review(done) {
  if (!draft.isValid()) return;
  const send = (more) => call("PUT", of("/policy", { expected_version: draft.version, ...more }), draft.policy).catch((error) => {
    if (error.code === "stale_version") error.message = t("Somebody has changed the policy meanwhile. Discard your changes, and make them again.");
    throw error;
  });
  const { changes, findings } = await send({ dry_run: true });
  const note = make("input", { name: "note", maxLength: 160 });
  const save = async (force) => {
    await send({ note: note.value, force }).catch((error) => {
      anyway.hidden &&= !["policy_rejected", "would_be_unroutable"].includes(error.code);
      throw error;
    });
    draft.discard();
    done();
  };
  const anyway = Object.assign(button(t("Save anyway"), () => save(true)), { hidden: true });
  popup(t("Before it is saved"), difference(changes), lint(findings), make("label", {}, t("What is it for?"), note),
    buttons(button(t("Save"), () => save(), "primary"), anyway, make("a", { href: "?page=compare" }, t("Try it on past conversations"))));
}

// ---- queues and hours

/** A page with a list of some of its parts, and a form for each. */
const partsPage = ({ part, prefix, schema, first, fresh, columns, beside }) => async (view) => {
  const { root, params: { id }, go } = view;
  const { policy, known } = await begin(view);
  const all = policy[part];
  if (!id) {
    const rows = table([plain("name", (one) => go({ id: one.id })), ...(await columns(policy))], named(all));
    return root.append(panel("", can("settings:write") ? buttons(button(t("New"), () => go({ id: newId(prefix) }), "primary")) : "", rows));
  }
  const [set, side] = [draft.sets(all, id), make("div")];
  const remove = () => {
    set(undefined);
    go({ id: null });
  };
  const draw = async (value) => {
    const changed = (now) => {
      set(now);
      other?.show(now);
    };
    other?.show(value);
    side.replaceChildren(panel("", await form(schema, value, changed, { first, known }), buttons(button(t("Back"), () => (!all[id] || draft.isValid()) && go({ id: null })), can("settings:write") ? button(t("Remove"), remove) : "")));
  };
  const other = beside?.((now) => {
    set(now);
    draw(now);
  });
  await draw(all[id] ?? fresh());
  return root.append(sideBySide(side, other ?? ""));
};

export const queues = {
  title: t("Queues"),
  about: t("Where customers wait. Rules say who comes into which, and each agent's settings say which they serve."),
  doc: "administrators/routing.md",
  show: partsPage({
    part: "queues",
    prefix: "que",
    schema: "QueueSettings",
    first: FIRST.queue,
    fresh: () => ({ name: "" }),
    async columns({ calendars }) {
      const agents = can("members:read") ? await every("/agents", "agents", { quiet: true }) : [];
      return [
        { name: "agents", text: ({ id }) => agents.filter(({ settings }) => settings.queues.includes(id) || settings.memberships?.[id]).length },
        { name: "calendar", text: ({ calendar }) => calendars[calendar]?.name ?? t("Always open") },
        { name: "assignment_method", text: ({ assignment_method: method }) => method && label(method) },
        "sla_threshold_ms",
      ];
    },
  }),
};

export const hours = {
  title: t("Hours"),
  about: t("When queues are open. A queue names its calendar; without one it is always open."),
  doc: "administrators/routing.md#business-hours",
  show: partsPage({
    part: "calendars",
    prefix: "cal",
    schema: "CalendarBody",
    first: ["name", "time_zone", "weekly", "exceptions"],
    fresh: () => officeHours(""),
    columns: (policy) => [plain("time_zone"), { name: "queues", text: ({ id }) => named(policy.queues).filter(({ calendar }) => calendar === id).map(({ name }) => name).join(", ") }],
    beside: calendarView,
  }),
};

export const skills = {
  title: t("Skills"),
  about: t("What rules can ask for, and agents have at a level: each with its name and what it means."),
  doc: "administrators/routing.md#skills-based-routing",
  async show(view) {
    const { policy } = await begin(view);
    const schema = { type: "object", propertyNames: "SkillName", additionalProperties: { type: "string" } };
    view.root.append(panel("", await form(schema, policy.skills, draft.sets(policy, "skills"))));
  },
};

// ---- rules

function outcome({ rule, classification: { priority, required = [] }, failed, queue, availability: now, agents }) {
  const state = !now ? "" : !now.can_wait ? t("Right now it would be turned away.") : !now.open ? t("Right now it would wait for the opening.")
    : now.staffed ? t("Right now somebody is there.") : t("Right now nobody is there.");
  return list([
    ...Object.entries(failed).map(([name, why]) => t("The rule “{}” fails: {}", name, why)),
    rule ? t("The rule “{}” matches.", rule) : t("No rule matches: the fallback decides."),
    t("It waits in {} with priority {}.", draft.policy.queues[queue]?.name ?? "–", priority),
    required.length && t("It needs {}.", required.map(({ skill, level }) => `${skill} ≥ ${level}`).join(", ")),
    agents.length ? t("These could take it: {}.", agents.sort().slice(0, 20).join(", ") + (agents.length > 20 ? " …" : "")) : t("No agent could take it."),
    state,
  ].filter(Boolean));
}

async function tester() {
  const attributes = (description) => ({ type: "object", additionalProperties: "Attribute", description });
  const properties = { channel: { type: "string" }, customer: { type: "string" }, attributes: attributes(t("What the customer or their page says.")), trusted: attributes(t("What their signed token says.")) };
  const asked = await form({ properties }, { channel: "web_chat" }, () => {});
  const answer = make("div", { role: "status" });
  const run = async () => answer.replaceChildren(await call("POST", of("/policy/try"), { ...asked.value, policy: draft.isChanged() ? draft.policy : undefined }).then(outcome, trouble));
  return Object.assign(panel(t("What would happen to this conversation?"), asked, buttons(button(t("Try it"), run, "primary")), answer), { id: "tester" });
}

async function showRules(view) {
  const { root, params: { id }, go } = view;
  const { policy, known } = await begin(view);
  const { rules: all } = policy;
  const change = (now, next = null) => {
    draft.sets(policy, "rules")(now);
    go({ id: next });
  };
  const back = button(t("Back"), () => (!draft.isChanged() || draft.isValid()) && go({ id: null }));
  const where = (classification) => classification?.queues.map((queue) => policy.queues[queue]?.name).join(" → ");
  const fresh = () => ({ queues: known.que.slice(0, 1).map(([queue]) => queue) });
  let main;
  if (id === "fallback") {
    main = panel(t("When no rule matches"), await form("ClassificationBody", policy.fallback ?? { queues: [""] }, draft.sets(policy, "fallback"), { known }), buttons(back));
  } else if (all[id]) {
    main = panel("", await form("RuleBody", all[id], draft.sets(all, id), { known }), buttons(back, button(t("Remove"), () => change(all.toSpliced(id, 1)))));
  } else {
    const rows = all.map(({ name, when: test, parts }, at) => ({ at, name: `${at + 1}. ${name}`, when: test, queues: parts.map((part) => where(part.classification)).join(" | ") }));
    rows.push({ at: "fallback", name: t("When no rule matches"), queues: where(policy.fallback) });
    const up = { name: "order", text: ({ at }) => (at > 0 ? t("Move up") : ""), open: ({ at }) => change(all.toSpliced(at - 1, 2, all[at], all[at - 1])) };
    const add = () => change([...all, { name: "", when: "attributes.topic == 'billing'", parts: [{ classification: fresh() }] }], all.length);
    main = panel("", buttons(button(t("New"), add, "primary")), table([plain("name", ({ at }) => go({ id: at })), plain("when"), plain("queues"), up], rows));
  }
  root.append(sideBySide(main, await tester()));
}

export const rules = {
  title: t("Rules"),
  about: t("The first rule that matches says where a new conversation waits. The tester knows your changes before they are saved."),
  doc: "administrators/routing.md#routing-rules",
  show: showRules,
};

// ---- as a whole

async function showVersions(view) {
  const { root, go } = view;
  const [{ policy, known }, { versions }, { findings }] = await Promise.all([begin(view), get("/policy/versions"), get("/policy/lint")]);
  const open = async ({ version }) => {
    const then = await get(`/policy/versions/${version}`);
    const goBack = async () => {
      draft.sets(draft, "policy")(then.policy);
      await go({});
      await review(() => go({}, t("Saved.")));
    };
    popup(t("Version {}", version), difference(then.changes), version === versions[0].version ? "" : buttons(button(t("Go back to this version"), goBack)));
  };
  root.append(panel(t("Checks of the policy in force"), lint(findings)),
    panel(t("Among queues"), await form("RoutingBody", policy.routing, draft.sets(policy, "routing"), { known })),
    panel(t("Versions"), table([...versionColumns(open), { name: "changed", text: ({ changed }) => changed.join(", ") }], versions)));
}

export const versionColumns = (open) =>
  [{ name: "version", text: ({ version }) => t("Version {}", version), open }, { name: "at_ms", text: ({ at_ms }) => when(at_ms) }, plain("by"), plain("note")];

export const policy = {
  title: t("Policy"),
  about: t("Queues, skills, rules and hours together. Each change is a version, to which you can go back."),
  doc: "administrators/routing.md#changing-a-policy",
  show: showVersions,
};
