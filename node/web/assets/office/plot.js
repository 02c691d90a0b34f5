// Plots. The marks are SVG that is stretched to fit; their words are text, which stays as large as all other.

import { formatMetric, panel } from "/web/office/look.js";
import { $ } from "/web/page.js";
import { element, make } from "/web/parts.js";

const [WIDTH, HEIGHT] = [1000, 200];

/** A round number, with a round half, that is no less. */
function roundUp(most, unit) {
  const minutes = [2, 10, 20, 60, 120, 240, 600, 1200, 3600].map((seconds) => seconds * 1000);
  if (unit.endsWith("_ms")) return minutes.find((ms) => ms >= most) ?? Math.ceil(most / 3600000) * 3600000;
  const power = 10 ** Math.floor(Math.log10(Math.max(most, 1)));
  return [2, 4, 6, 8, 10].map((step) => step * power).find((top) => top >= most);
}

/** `names`: of the steps. `series`: [{ title, values }], with gaps where there is nothing to tell. `unit`: the name of a metric that is written as these
 *  are. `bars`: stacked. The mouse and the arrow keys show the metrics of a step, and so does `point(step)`; `chosen(step)`: it was clicked. */
export function plot(title, names, series, { unit = "", range, bars = false, dots = !bars, chosen } = {}) {
  const svg = $("picture").content.firstElementChild.cloneNode();
  const path = (kind, d) => {
    const made = svg.appendChild(document.createElementNS(svg.namespaceURI, "path"));
    made.setAttribute("class", kind);
    made.setAttribute("d", d);
    return made;
  };
  const below = (which, at) => (bars ? series.slice(0, which).reduce((sum, { values }) => sum + (values[at] ?? 0), 0) : 0);
  const most = Math.max(0, ...series.flatMap(({ values }, which) => values.map((value, at) => (value ?? 0) + below(which, at))));
  const [least, top] = range ?? [0, roundUp(most, unit)];
  const width = WIDTH / Math.max(1, names.length);
  const [x, y] = [(at) => (at + 0.5) * width, (value) => (HEIGHT * (top - value)) / (top - least)];
  path("grid", [0, HEIGHT / 2, HEIGHT].map((at) => `M0 ${at}H${WIDTH}`).join(""));
  series.forEach(({ values }, which) => {
    const marks = (mark) => values.map((value, at) => (value == null ? "" : mark(value, at))).join("");
    const bar = (value, at) => `M${x(at) - width * 0.4} ${y(below(which, at))}h${width * 0.8}V${y(below(which, at) + value)}h${-width * 0.8}z`;
    const line = (value, at) => `${values[at - 1] == null ? "M" : "L"}${x(at)} ${y(value)}`;
    path(`${bars ? "bar" : "line"} series-${which}`, marks(bars ? bar : line));
    if (dots) path(`dot series-${which}`, marks((value, at) => `M${x(at)} ${y(value)}h0`));
  });

  const [cursor, legend] = [path("cursor", ""), make("p", { className: "legend" })];
  let pointed = null;
  const point = (at) => {
    pointed = at === null ? null : Math.max(0, Math.min(names.length - 1, at));
    cursor.setAttribute("d", at === null ? "" : `M${x(pointed)} 0V${HEIGHT}`);
    const says = (one) => (at === null ? one.title : `${one.title} ${formatMetric(unit, one.values[pointed])}`);
    legend.replaceChildren(...series.map((one, which) => element("span", `series-${which}`, says(one))), element("strong", "", names[pointed] ?? ""));
  };
  const under = ({ clientX }) => {
    const box = svg.getBoundingClientRect();
    return Math.floor(((clientX - box.left) / box.width) * names.length);
  };
  svg.onpointermove = (event) => point(under(event));
  svg.onclick = (event) => (chosen ?? point)(under(event));
  const onkeydown = ({ key }) => {
    legend.ariaLive = "polite";
    if (key === "ArrowLeft" || key === "ArrowRight") point((pointed ?? -1) + (key === "ArrowLeft" ? -1 : 1));
  };
  point(null);

  const every = Math.ceil(names.length / 4);
  const ticks = names.flatMap((name, at) => {
    if (at % every) return [];
    const tick = element("span", "", name);
    tick.style.left = `${(100 * x(at)) / WIDTH}%`;
    return [tick];
  });
  const scale = [top, (top + least) / 2, least].map((value) => element("span", "", formatMetric(unit, value)));
  const picture = make("div", { className: "plot", dir: "ltr", tabIndex: 0, role: "img", ariaLabel: title, onkeydown },
    make("div", { className: "scale" }, ...scale), svg, make("div", { className: "ticks" }, ...ticks));
  return Object.assign(panel(title, picture, legend), { point });
}
