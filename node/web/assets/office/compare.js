// Two policies on the same customers and shifts.

import { call, get, names, of, session } from "/web/office/api.js";
import { form } from "/web/office/form.js";
import { button, buttons, formatMetric, list, panel, period, select, sideBySide, stamp, table, when } from "/web/office/look.js";
import { plot } from "/web/office/plot.js";
import { choicesOf, draft, FIRST } from "/web/office/policy.js";
import { label, t } from "/web/office/words.js";
import { make } from "/web/parts.js";

const METRICS = ["offered", "answered", "abandoned", "service_level", "average_speed_of_answer_ms", "wait_p90_ms", "wait_max_ms"];
const MORE_IS_BETTER = ["answered", "service_level"];

function compared({ recorded, runs: [a, b] }) {
  const sides = (title, pick) => {
    const [was, first, second] = [recorded, a, b].map((run) => pick(run) ?? {});
    const more = (name) => (formatMetric(name, second[name]) === formatMetric(name, first[name]) ? 0 : second[name] - first[name]);
    const mark = (name) => name !== "offered" && more(name) && (more(name) > 0 === MORE_IS_BETTER.includes(name) ? "better" : "worse");
    const column = (name, its) => ({ name, text: (row) => formatMetric(row, its[row]) });
    const change = (name) => (more(name) ? `${more(name) > 0 ? "+" : "−"}${formatMetric(name, Math.abs(more(name)))}` : "");
    return panel(title, table([{ name: "metric", text: label }, column("recorded", was), column("a", first), column("b", second), { name: "change", text: change, mark }], METRICS));
  };
  const series = [["A", a], ["B", b], [t("Recorded"), recorded]].map(([title, run]) => ({ title, values: run.waits_ms }));
  const notes = [["A", a], ["B", b]].flatMap(([name, run]) => [...run.notes.slice(0, 5),
    ...(run.beyond_known_patience ? [t("{} customers waited longer than they are known to bear.", run.beyond_known_patience)] : [])].map((note) => `${name}: ${note}`));
  const queues = [...new Set([a, b].flatMap((run) => Object.keys(run.queues)))];
  return [
    sideBySide(sides(t("All queues"), (run) => run.all),
      plot(t("Waits, from the shortest to the longest"), Array.from({ length: 21 }, (_, at) => `${at * 5}%`), series, { unit: "_ms" })),
    notes.length ? list(notes) : "",
    queues.length > 1 ? sideBySide(...queues.map((queue) => sides(queue, (run) => run.queues[queue]))) : "",
  ];
}

/** Any part of the draft can be changed here, by supervisors too: they cannot save it. */
function changes(agents) {
  const { policy } = draft;
  const place = make("div");
  const edit = async (part) => {
    const [schema, holder, first] = { rules: [{ type: "array", items: "RuleBody" }, policy], routing: ["RoutingBody", policy] }[part] ?? ["QueueSettings", policy.queues, FIRST.queue];
    place.replaceChildren(part ? await form(schema, holder[part], draft.sets(holder, part), { first, known: choicesOf(policy, agents) }) : "");
  };
  const parts = [["", ""], ...Object.entries(policy.queues).map(([id, { name }]) => [id, `${t("Queue")}: ${name}`]), ["rules", t("Rules")], ["routing", t("Among queues")]];
  return [make("label", {}, t("Try a change of"), select("part", parts, "", edit)), place];
}

async function show(view) {
  const { root, command } = view;
  const { chooser, asked } = period(view, { days: 7 });
  command(`kaiwa replay export --tenant ${session.tenant} --from ${stamp(asked.from_ms)} --to ${stamp(asked.until_ms)}\nkaiwa policy show --tenant ${session.tenant} > other.toml    # and change it\nkaiwa replay run trace.json --policy other.toml`);
  const [{ versions }, { agents }] = await Promise.all([get("/policy/versions"), names(), draft.load()]);
  const options = [["now", t("The policy in force")], ["draft", t("With my changes")],
    ...versions.slice(1).map(({ version, at_ms, note }) => [version, [t("Version {}", version), when(at_ms), note].filter(Boolean).join(" · ")])];
  const chosen = ["now", "draft"];
  const side = (name, at) => make("label", {}, name, select(name, options, chosen[at], (value) => (chosen[at] = value)));
  const result = make("div", { id: "compared", className: "stack" });
  const run = async () => {
    if (!draft.isValid()) return;
    const policies = chosen.map((one) => ({ now: {}, draft: { policy: draft.policy } })[one] ?? { version: Number(one) });
    result.replaceChildren();
    result.append(...compared(await call("POST", of("/reports/replay"), { ...asked, until_ms: Math.min(asked.until_ms, Date.now()), policies })));
    result.scrollIntoView({ block: "nearest" });
  };
  root.append(chooser, panel("", sideBySide(...["A", "B"].map(side)), ...changes(agents), buttons(button(t("Compare"), run, "primary"))), result);
}

export const compare = {
  title: t("Compare policies"),
  about: t("Runs the conversations of a period again through the real router, with the shifts that there were. Nothing is changed. Compare A with B: agents of a replay accept after two seconds, and real ones do not."),
  means: ["ReplayRun"],
  doc: "administrators/routing.md#changing-a-policy",
  show,
};
