// A day again, minute by minute.

import { byName, get, names } from "/web/office/api.js";
import { customerName, openConversation } from "/web/office/conversation.js";
import { button, buttons, lasting, panel, period, plain, quiet, sideBySide, table, tiles, timeOf } from "/web/office/look.js";
import { plot } from "/web/office/plot.js";
import { label, t } from "/web/office/words.js";
import { make } from "/web/parts.js";

const MINUTE_MS = 60000;
const MINUTES_A_SECOND = 10;

async function show(view) {
  const { root, signal } = view;
  const { chooser, asked } = period(view, { single: true });
  root.append(chooser);
  const [{ all, queues, available, longest }, known] = await Promise.all([get("/reports/intraday", asked), names()]);
  if (!longest.length) return root.append(quiet(t("Nothing happened in this period.")));

  // Without the night before and after.
  const isBusy = (waiting, minute) => waiting + all.serving[minute] > 0;
  const [first, last] = [Math.max(0, all.waiting.findIndex(isBusy) - 5), Math.min(available.length - 1, all.waiting.findLastIndex(isBusy) + 5)];
  const minuteOf = (at_ms) => Math.floor((at_ms - asked.from_ms) / MINUTE_MS);
  const times = available.map((_, minute) => timeOf(asked.from_ms + minute * MINUTE_MS));
  const counts = { ...all, available };
  const series = ["serving", "waiting", "available"].map((name) => ({ title: label(name), values: counts[name].slice(first, last + 1) }));
  const picture = plot(t("The most at once, in each minute"), times.slice(first, last + 1), series, { chosen: (at) => turnTo(first + at), dots: false });
  const slider = make("input", { type: "range", min: first, max: last, ariaLabel: t("Time"), oninput: () => turnTo(Number(slider.value)) });
  const [clock, totals] = [make("strong", { id: "clock" }), tiles(Object.keys(counts))];
  const lines = table([{ ...plain("name"), title: t("Queue") }, "waiting", "serving"], [], { key: ({ id }) => id });
  function turnTo(minute) {
    const then = (lists) => Object.fromEntries(Object.entries(lists).map(([name, values]) => [name, values[minute]]));
    slider.value = minute;
    clock.textContent = slider.ariaValueText = times[minute];
    picture.point(minute - first);
    totals.show(then(counts));
    lines.show(Object.entries(queues).map(([id, its]) => ({ id, name: known.queues[id] ?? id, ...then(its) })).sort(byName));
  }

  let playing;
  const stop = () => {
    playing = clearInterval(playing);
    play.textContent = t("Play");
  };
  const play = button(t("Play"), () => {
    if (playing) return stop();
    if (slider.valueAsNumber === last) turnTo(first);
    play.textContent = t("Pause");
    playing = setInterval(() => (slider.valueAsNumber < last ? turnTo(slider.valueAsNumber + 1) : stop()), 1000 / MINUTES_A_SECOND);
  }, "primary");
  signal.addEventListener("abort", stop);

  const explain = ({ conversation, queue, started_at_ms, waited_ms }) => {
    const meanwhile = (values) => Math.max(0, ...values.slice(minuteOf(started_at_ms), minuteOf(started_at_ms + waited_ms) + 1));
    turnTo(minuteOf(started_at_ms));
    const metrics = [queues[queue].waiting, queues[queue].serving, available].map(meanwhile);
    return openConversation(conversation, [t("They waited {}. Meanwhile up to {} waited in this queue and {} were served; in all queues {} agents were available.", lasting(waited_ms), ...metrics)]);
  };
  const waits = table([
    { name: "customer", text: customerName, open: explain },
    { name: "started_at_ms", text: ({ started_at_ms }) => timeOf(started_at_ms) },
    "waited_ms",
    { name: "state", text: (one) => (one.answered_at_ms ? t("Answered") : one.ended_at_ms ? t("Not answered") : t("Waiting")) },
  ], longest.map((one) => ({ ...one, waited_ms: Math.max(0, (one.answered_at_ms ?? one.ended_at_ms ?? Date.now()) - one.started_at_ms) })));

  picture.append(buttons(play, slider, clock));
  turnTo(all.waiting.indexOf(Math.max(...all.waiting)));
  return root.append(picture, totals, sideBySide(panel(t("Queues"), lines), Object.assign(panel(t("Longest waits"), waits), { id: "longest" })));
}

export const day = {
  title: t("A day again"),
  about: t("The conversations that began on one day, as a wallboard would have shown them. It opens at the minute in which most waited."),
  means: ["IntradayCounts", "IntradayReport"],
  doc: "supervisors/dashboard.md",
  show,
};
