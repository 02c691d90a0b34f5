// The voice of the customer: metrics, their trend, and the words behind them.

import { byName, get, names } from "/web/office/api.js";
import { openConversation } from "/web/office/conversation.js";
import { button, buttons, download, panel, period, plain, quiet, sideBySide, stepsOf, table, tabs, tiles, when } from "/web/office/look.js";
import { plot } from "/web/office/plot.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

const BY = ["queue", "channel", "agent", "topic"];
const METRICS = ["satisfaction", "ratings", "nps", "nps_answers", "conversion", "orders", "revenue"];

const MOODS = {
  all: () => true,
  unhappy: ({ rating, nps }) => (rating ?? 5) <= 3 || (nps ?? 10) <= 6,
  happy: ({ rating, nps }) => rating >= 4 || nps >= 9,
};

function csv(rows) {
  // Topics are what customers type, and no formula for a spreadsheet.
  const text = (cell) => `"${cell.replace(/^[=+\-@\t\r\n＝＋－＠]/, "'$&").replaceAll('"', '""')}"`;
  const currencies = [...new Set(rows.flatMap(({ revenue }) => Object.keys(revenue)))];
  const numbers = METRICS.filter((name) => name !== "revenue");
  const lines = rows.map((row) => [text(row.name), ...numbers.map((name) => row[name]), ...currencies.map((one) => row.revenue[one])]);
  return [["name", ...numbers, ...currencies], ...lines].map((line) => `${line.join(",")}\r\n`).join("");
}

function wordsPanel(all, { queues, agents }) {
  const quote = ({ conversation, started_at_ms, queue, agent, rating, nps, comments }) => make("li", {},
    ...Object.entries(comments).map(([question, text]) => make("p", { dir: "auto" }, element("span", "quiet", `${label(question)}: `), text)),
    button([rating && `${rating} ★`, nps !== null && `NPS ${nps}`, queues[queue], agents[agent], when(started_at_ms)].filter(Boolean).join(" · "), () => openConversation(conversation), "link"));
  const made = panel(t("In their words"));
  const draw = (mood) => {
    const quotes = all.filter(MOODS[mood]).map(quote);
    made.replaceChildren(made.firstChild, tabs(t("In their words"), Object.keys(MOODS).map((one) => [one, label(one)]), mood, draw),
      quotes.length ? make("ul", { className: "quotes" }, ...quotes) : quiet(t("Nothing yet.")));
  };
  draw("all");
  return made;
}

async function show(view) {
  const { root, params: { by: given, line }, go } = view;
  const { chooser, asked } = period(view, { days: 30 });
  const by = BY.includes(given) ? given : "queue";
  root.append(chooser);
  const { step_ms, steps, names: times } = stepsOf(asked);
  const [{ all, lines, trend, comments }, known] = await Promise.all([get("/reports/feedback", { ...asked, by, line, step_ms }), names()]);
  const nameOf = (key) => known[`${by}s`]?.[key] ?? (key || t("(none)"));
  const rows = Object.entries(lines).map(([key, metrics]) => ({ key, name: nameOf(key), ...metrics })).sort(byName);
  if (line !== undefined) chooser.append(button(`${nameOf(line)} ×`, () => go({ line: null }), "primary"));
  const over = (name, more) => plot(label(name), times, [{ title: label(name), values: steps.map((step) => trend[step]?.[name]) }], { unit: name, ...more });
  root.append(tiles(METRICS, line === undefined ? all : lines[line]),
    sideBySide(over("satisfaction", { range: [0, 1] }), over("nps", { range: [-100, 100] }), all.orders ? over("orders", { bars: true }) : ""),
    panel("",
      buttons(tabs(t("Lines"), BY.map((one) => [one, label(one)]), by, (one) => go({ by: one, line: null })), button(t("Download CSV"), () => download(`kaiwa-feedback-${by}.csv`, csv(rows)))),
      table([{ ...plain("name", ({ key }) => go({ line: key })), title: label(by) }, ...METRICS], rows)),
    wordsPanel(comments, known));
}

export const feedback = {
  title: t("Voice of the customer"),
  about: t("Ratings, surveys and orders, counted for the day on which their conversation began, however late they came."),
  means: ["FeedbackMetrics"],
  doc: "supervisors/surveys.md",
  show,
};
