// What the office's pages are made of: metrics, tables, buttons that wait, windows, a period.

import { inOrder } from "/web/office/api.js";
import { label, language, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

const NUMBER = new Intl.NumberFormat(language, { maximumFractionDigits: 2 });
const PERCENT = new Intl.NumberFormat(language, { style: "percent", maximumFractionDigits: 1 });
const SHARES = /^(service_level|abandonment|occupancy|satisfaction|conversion|offer_|first_contact|transfers|resolution_by)/;
const two = (number) => String(number).padStart(2, "0");

/** Minutes and seconds, with hours where there are some. */
export function lasting(ms) {
  const all = Math.round(ms / 1000);
  const [hours, minutes, seconds] = [Math.floor(all / 3600), Math.floor(all / 60) % 60, two(all % 60)];
  return hours ? `${hours}:${two(minutes)}:${seconds}` : `${minutes}:${seconds}`;
}

/** A metric of the API, as its name says. */
export function formatMetric(name, value) {
  if (value == null) return "–";
  if (name === "revenue") return Object.entries(value).map(([currency, sum]) => sum.toLocaleString(language, { style: "currency", currency })).join(" + ") || "–";
  if (name.endsWith("_ms")) return lasting(value);
  return (SHARES.test(name) ? PERCENT : NUMBER).format(value);
}

export const when = (at) => new Date(at).toLocaleString(language, { dateStyle: "medium", timeStyle: "short", hourCycle: "h23" });
export const timeOf = (at) => new Date(at).toLocaleTimeString(language, { timeStyle: "short", hourCycle: "h23" });
export const dayOf = (at) => new Date(at).toLocaleDateString(language, { month: "short", day: "numeric" });
export const dateOf = (at) => `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
export const hourOf = (minute) => `${two(Math.floor(minute / 60))}:${two(minute % 60)}`;
/** `1` is Monday. */
export const weekday = (day, how = "long") => new Date(2024, 0, day).toLocaleDateString(language, { weekday: how });
export const presenceOf = (presence) => (typeof presence === "string" ? presence : Object.keys(presence)[0]);

/** Only what has changed is touched. */
export function put(node, property, value) {
  if (node[property] !== value) node[property] = value;
}

export const quiet = (text) => element("p", "quiet", text);
export const buttons = (...all) => make("div", { className: "buttons" }, ...all);
export const panel = (title, ...parts) => make("section", { className: "panel" }, ...(title ? [element("h2", "", title)] : []), ...parts);
export const sideBySide = (...parts) => make("div", { className: "beside" }, ...parts);
export const list = (texts) => make("ul", { className: "plain" }, ...texts.map((text) => make("li", {}, text)));

/** What went wrong, with its code. */
export function trouble({ message, code, errors = [] }) {
  const more = errors.map(({ pointer, detail }) => (message.includes(detail) ? pointer : `${pointer}: ${detail}`));
  return make("p", { className: "error", role: "alert" }, [code ? `${message} (${code})` : message, ...more].join("\n"));
}

/** A button that waits for its work, and says beside itself what went wrong. */
export function button(text, work, className = "") {
  let told;
  const made = make("button", { type: "button", className }, text);
  made.onclick = async () => {
    if (made.ariaBusy) return;
    told?.remove();
    made.ariaBusy = "true";
    try {
      await work(made);
    } catch (error) {
      told = trouble(error);
      made.parentElement?.append(told);
      told.scrollIntoView({ block: "nearest" });
    } finally {
      made.ariaBusy = null;
    }
  };
  return made;
}

/** One that asks first. */
export const risky = (text, question, work) => button(text, () => {
  const asked = popup(question, buttons(button(text, async () => {
    await work();
    asked.close();
  }, "primary")));
});

export function popup(title, ...parts) {
  const made = make("dialog", { ariaLabel: title, onclose: () => made.remove() },
    make("header", {}, element("h2", "", title), button(t("Close"), () => made.close())), ...parts);
  document.body.append(made);
  made.showModal();
  return made;
}

/** A text to be taken elsewhere. */
export function copyable(text) {
  const shown = element("pre", "", text);
  return make("div", { className: "copyable" }, shown, button(t("Copy"), async (it) => {
    getSelection().selectAllChildren(shown);
    // There is no clipboard without HTTPS.
    await (navigator.clipboard?.writeText(text) ?? document.execCommand("copy"));
    it.textContent = t("Copied");
  }));
}

export function download(name, text) {
  // Excel takes a file without this mark for the machine's own encoding.
  const url = URL.createObjectURL(new Blob(["\ufeff", text], { type: "text/csv" }));
  make("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 10000);
}

/** `options`: [value, text]. */
export function select(name, options, value, chosen) {
  const made = make("select", { name, onchange: () => chosen(made.value) }, ...options.map(([one, text]) => make("option", { value: one }, text)));
  made.value = value ?? "";
  return made;
}

/** A few buttons of which one is pressed. */
export const tabs = (title, options, value, chosen) => make("div", { className: "tabs", role: "group", ariaLabel: title },
  ...options.map(([one, text]) => make("button", { type: "button", ariaPressed: String(one === value), onclick: () => chosen(one) }, text)));

/** Large metrics; `show(values)` changes them. */
export function tiles(metrics, values = {}) {
  const cells = metrics.map((name) => make("dd", { "data-metric": name }));
  const made = make("dl", { className: "tiles" }, ...metrics.map((name, at) => make("div", {}, element("dt", "", label(name)), cells[at])));
  made.show = (now) => metrics.forEach((name, at) => put(cells[at], "textContent", formatMetric(name, now[name])));
  made.show(values);
  return made;
}

/** Children for items, in their order; each keeps its element, so that nothing is lost under the mouse. `begin()` gives one with a `show(item)`. */
export function keyed(parent, key, begin) {
  let known = new Map();
  return (items) => {
    const now = new Map(items.map((item) => [key(item), known.get(key(item)) ?? begin()]));
    for (const [id, node] of known) if (!now.has(id)) node.remove();
    let next = parent.firstChild;
    for (const item of items) {
      const node = now.get(key(item));
      node.show(item);
      if (node === next) next = next.nextSibling;
      else parent.insertBefore(node, next);
    }
    known = now;
  };
}

/** A table that can be sorted; `show(rows)` changes it. A column is the name of a metric, or { name, text(row)?, open(row)?, mark(row)? }: a cell that
 *  opens something is a button, unless it is empty. A column with `isAction` has no visible heading. */
export function table(given, rows, { key = (row) => row, empty = t("Nothing yet.") } = {}) {
  const columns = given.map((one) => (typeof one === "string" ? { name: one } : one));
  const [body, nothing] = [make("tbody"), quiet(empty)];
  const draw = keyed(body, key, () => tableRow(columns));
  let order = () => 0;
  const heads = columns.map(({ name, text, isAction, title = label(name) }, at) => make("th", { scope: "col", className: text ? "" : "number" }, isAction ? element("span", "visually-hidden", title) : button(title, () => {
    const falls = heads[at].ariaSort ? heads[at].ariaSort === "ascending" : !text;
    for (const head of heads) head.ariaSort = null;
    heads[at].ariaSort = falls ? "descending" : "ascending";
    const rising = (a, b) => (text && typeof a[name] !== "number" ? inOrder(text(a), text(b)) : (a[name] ?? -1e9) - (b[name] ?? -1e9));
    order = falls ? (a, b) => rising(b, a) : rising;
    made.show(rows);
  })));
  const whole = make("table", {}, make("thead", {}, make("tr", {}, ...heads)), body);
  const made = make("div", { className: "table" }, whole, nothing);
  made.show = (now) => {
    rows = now;
    draw(rows.toSorted(order));
    put(whole, "hidden", !rows.length);
    put(nothing, "hidden", rows.length > 0);
  };
  made.show(rows);
  return made;
}

function tableRow(columns) {
  let shown;
  const inner = columns.map(({ open }) => (open ? button("", () => open(shown), "link") : make("span")));
  const cells = columns.map(({ name }, at) => make(at ? "td" : "th", { "data-metric": name }, inner[at]));
  const show = (row) => {
    shown = row;
    columns.forEach(({ name, text, open, mark }, at) => {
      const said = String(text ? (text(row) ?? "") : formatMetric(name, row[name]));
      put(inner[at], "textContent", said);
      put(inner[at], "hidden", !said);
      if (open) put(inner[at], "disabled", said === "–");
      put(cells[at], "className", `${text ? "" : "number"} ${mark?.(row) || ""}`);
    });
  };
  return Object.assign(make("tr", {}, ...cells), { show });
}

/** A column that shows a text of each row as it is. */
export const plain = (name, open) => ({ name, open, text: (row) => row[name] });

export const DAY_MS = 86400000;

/** The days that the address names, by this browser's clock, and how to choose others. `days`: how many, unless it says; `single`: always one. */
export function period({ params, go }, { days = 1, single = false } = {}) {
  const after = (count, at = new Date()) => new Date(at.getFullYear(), at.getMonth(), at.getDate() + count);
  const read = (text, otherwise) => (Date.parse(`${text}T00:00`) > 0 ? new Date(`${text}T00:00`) : otherwise);
  const last = read(params.to, after(0));
  const first = single ? last : new Date(Math.min(last, read(params.from, after(1 - days))));
  const usual = [[0, 0, t("Today")], [1, 1, t("Yesterday")], ...(single ? [] : [[6, 0, t("7 days")], [29, 0, t("30 days")]])];
  const span = (from, to) => `${dateOf(from)} ${dateOf(to)}`;
  const choose = (both) => go({ from: both.split(" ")[0], to: both.split(" ")[1] });
  const date = (name, title, at) => {
    const input = make("input", { type: "date", name, value: dateOf(at), ariaLabel: title });
    let typed = false; // each digit makes another date
    const take = () => input.value && input.value !== dateOf(at) && go({ [name]: input.value });
    const onkeydown = ({ key }) => (key === "Enter" ? input.blur() : (typed = true));
    return Object.assign(input, { onkeydown, onchange: () => typed || take(), onblur: () => typed && take() });
  };
  const chooser = buttons(tabs(t("Period"), usual.map(([from, to, text]) => [span(after(-from), after(-to)), text]), span(first, last), choose),
    ...(single ? [] : [date("from", t("From"), first), "–"]), date("to", t("To"), last));
  return { chooser, asked: { from_ms: Number(first), until_ms: Number(after(1, last)) } };
}

/** Hours of a short period, days of a long one. */
export function stepsOf({ from_ms, until_ms }) {
  const [step_ms, name] = until_ms - from_ms > 2.5 * DAY_MS ? [DAY_MS, (at) => dayOf(at + DAY_MS / 2)] : [3600000, timeOf];
  const steps = Array.from({ length: Math.round((until_ms - from_ms) / step_ms) }, (_, at) => from_ms + at * step_ms);
  return { step_ms, steps, names: steps.map(name) };
}

/** For commands. */
export const stamp = (ms) => new Date(ms).toISOString().replace(".000", "");
