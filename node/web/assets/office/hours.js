// A month of a calendar, as its weekly hours and its exceptions make it.

import { button, buttons, dateOf, hourOf, panel, quiet, weekday } from "/web/office/look.js";
import { language, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

const WEEK = [1, 2, 3, 4, 5, 6, 7];

/** The first `days` of the week, in this browser's zone. */
export const officeHours = (name, days = 5, hours = { from_minute: 9 * 60, to_minute: 17 * 60 }) => ({
  name,
  time_zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
  weekly: WEEK.slice(0, days).map((day) => ({ weekday: day, ...hours })),
});

/** `show(calendar)` draws one; `changed(calendar)`: a day was clicked. */
export function calendarView(changed) {
  const month = new Date(new Date().setDate(1));
  const [title, grid] = [element("h2"), make("div", { className: "month" })];
  let shown;

  const cell = (at) => {
    const { weekly = [], exceptions = [] } = shown;
    const date = dateOf(at);
    const [once, yearly] = [date, date.slice(5)].map((written) => exceptions.find((one) => one.date === written));
    const usual = weekly.filter((one) => one.weekday === (at.getDay() || 7)).map(({ from_minute, to_minute }) => ({ from_minute, to_minute }));
    const differs = once ?? yearly;
    const hours = differs ? (differs.hours ?? []) : usual;
    const opened = usual.length ? usual : [{ from_minute: 9 * 60, to_minute: 17 * 60 }];
    const turn = () => {
      changed({ ...shown, exceptions: once ? exceptions.filter((one) => one !== once) : [...exceptions, { date, hours: hours.length ? [] : opened }] });
      grid.querySelector(`[name="${date}"]`).focus();
    };
    const said = hours.map((one) => `${hourOf(one.from_minute)}–${hourOf(one.to_minute)}`).join(" ") || t("closed");
    const made = make("button", { type: "button", name: date, className: `${hours.length ? "open" : ""} ${differs ? "differs" : ""}`, onclick: turn },
      element("b", "", at.getDate()), element("small", "", said), element("small", "", differs?.name ?? ""));
    made.style.gridColumn = at.getDay() || 7;
    return made;
  };
  const show = (calendar) => {
    shown = calendar;
    const day = (number, later = 0) => new Date(month.getFullYear(), month.getMonth() + later, number);
    title.textContent = month.toLocaleDateString(language, { year: "numeric", month: "long" });
    grid.replaceChildren(...WEEK.map((one) => element("small", "", weekday(one, "short"))), ...Array.from({ length: day(0, 1).getDate() }, (_, at) => cell(day(at + 1))));
  };
  const step = (text, ariaLabel, by) => Object.assign(button(text, () => {
    month.setMonth(month.getMonth() + by);
    show(shown);
  }), { ariaLabel });
  const head = buttons(step("‹", t("The month before"), -1), step("›", t("The next month"), 1), title);
  return Object.assign(panel("", head, grid, quiet(t("Click a day to close it, or to open it."))), { show });
}
