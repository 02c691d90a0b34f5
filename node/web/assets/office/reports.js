// Metrics of a period: in all, over time, and by queue, agent, channel, team or tag.

import { byName, get, session } from "/web/office/api.js";
import { button, buttons, dateOf, download, panel, period, plain, quiet, sideBySide, stamp, stepsOf, table, tabs, tiles } from "/web/office/look.js";
import { plot } from "/web/office/plot.js";
import { label, t } from "/web/office/words.js";

const WAITS = ["offered", "answered", "abandoned", "service_level", "average_speed_of_answer_ms", "wait_max_ms"];
const WORK = ["first_reply_ms", "average_handling_time_ms"];
const RESULTS = ["full_resolution_ms", "first_contact_resolution", "resolution_by_agent", "satisfaction"];
const OF_AGENTS = ["handled", ...WORK, "occupancy", "concurrency", "handling_ms", "idle_ms", "offer_acceptance", "transfers", "satisfaction"];
const OF_TAGS = [...WAITS, ...WORK, ...RESULTS.filter((name) => name !== "first_contact_resolution")];
const COLUMNS = { queue: [...WAITS, ...WORK, ...RESULTS], agent: OF_AGENTS, channel: [...WAITS, ...WORK, ...RESULTS], team: OF_AGENTS, tag: OF_TAGS };

async function overTime(asked) {
  const { step_ms, steps, names } = stepsOf(asked);
  const time_zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { rows } = await get("/reports", { ...asked, interval: step_ms > 3600000 ? "day" : "hour", time_zone });
  // Local days are not all equally long, so each row belongs to the nearest step.
  const at = new Map(rows.map((row) => [steps[Math.round((row.interval_ms - asked.from_ms) / step_ms)], row]));
  const series = (...metrics) => metrics.map((name) => ({ title: label(name), values: steps.map((step) => at.get(step)?.[name]) }));
  return sideBySide(
    plot(t("Conversations"), names, series("answered", "abandoned"), { bars: true }),
    plot(t("Service level"), names, series("service_level"), { unit: "service_level", range: [0, 1] }),
    plot(t("Waits"), names, series("average_speed_of_answer_ms", "wait_p90_ms"), { unit: "_ms" }));
}

async function show(view) {
  const { root, params, go, command } = view;
  const { chooser, asked } = period(view);
  const by = COLUMNS[params.by] ? params.by : "queue";
  command(`kaiwa report --tenant ${session.tenant} --from ${stamp(asked.from_ms)} --to ${stamp(asked.until_ms)} --by ${by}`);
  root.append(chooser);
  const narrow = { ...asked, [by]: params.line };
  const tooLong = (error) => (error.code === "too_large" ? quiet(t("This period is too long for plots.")) : Promise.reject(error));
  const [lines, all, plots] = await Promise.all([get("/reports", { ...asked, by }), get("/reports", narrow), overTime(narrow).catch(tooLong)]);
  const rows = lines.rows.map((row) => ({ ...row, name: row.name ?? (row[by] === "none" ? "–" : row[by]) })).sort(byName);
  if (params.line) chooser.append(button(`${rows.find((row) => row[by] === params.line)?.name ?? params.line} ×`, () => go({ line: null }), "primary"));
  const csv = async () => download(`kaiwa-${by}-${dateOf(new Date(asked.from_ms))}.csv`, await get("/reports", { ...asked, by, format: "csv" }));
  root.append(tiles(COLUMNS[params.line ? by : "queue"], all.rows[0]), plots, panel("",
    buttons(tabs(t("Lines"), Object.keys(COLUMNS).map((one) => [one, label(one)]), by, (one) => go({ by: one, line: null })), button(t("Download CSV"), csv)),
    table([{ ...plain("name", (row) => go({ line: row[by] })), title: label(by) }, ...COLUMNS[by]], rows, { empty: t("Nothing happened in this period.") })));
}

export const reports = {
  title: t("Reports"),
  about: t("Waits count for the time at which the customer came, work for the time at which it was done. Times are minutes and seconds."),
  means: ["ReportRow"],
  doc: "supervisors/reports.md",
  show,
};
