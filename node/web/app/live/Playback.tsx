import type { Schemas } from "@kaiwa/sdk";
import { Pause, Play } from "lucide-react";
import { useEffect, useMemo, useState } from "react";
import { Chart, Stat, Stats } from "@/charts";
import { serverNow, useCan, useNames } from "@/data";
import { t } from "@/i18n";
import { Card, formatDuration, formatNumber, formatTime, IconButton, Panel, Table } from "@/ui";
import { ConversationSheet } from "./ConversationSheet";
import styles from "./Live.module.css";
import { LongestWaits } from "./LongestWaits";
import { byName } from "./model";

const MINUTE = 60_000;
/** Playback shows ten minutes per second. */
const STEP_MS = 100;
/** The quiet minutes to keep before the first conversation and after the last. */
const MARGIN = 5;
const METRICS = ["serving", "waiting", "available"] as const;

/** Replays a day minute by minute, starting at its peak. `from` is the day's start, in Unix milliseconds. */
export function Playback({ report, from }: { report: Schemas["IntradayReport"]; from: number }) {
  const { counts, first, last, labels, series } = useMemo(() => {
    const counts = { ...report.all, available: report.available };
    const isBusy = (waiting: number, minute: number) => waiting > 0 || Boolean(counts.serving[minute]);
    // Starting on a half hour gives the axis round labels.
    const first = Math.max(0, Math.floor((counts.waiting.findIndex(isBusy) - MARGIN) / 30) * 30);
    const last = Math.min(counts.waiting.length - 1, counts.waiting.findLastIndex(isBusy) + MARGIN);
    const labels = Array.from({ length: last - first + 1 }, (_, index) => formatTime(from + (first + index) * MINUTE));
    const series = METRICS.map((id) => ({ label: t(`live.metric.${id}`), values: counts[id].slice(first, last + 1) }));
    return { counts, first, last, labels, series };
  }, [report, from]);
  const [position, setPosition] = useState(() => counts.waiting.indexOf(Math.max(...counts.waiting)));
  const [isPlaying, setPlaying] = useState(false);
  const [opened, setOpened] = useState<{ id: string; note: string }>();
  const canRead = useCan("conversations:read");
  const { queueName } = useNames();
  const minute = Math.max(first, Math.min(last, position));
  const time = formatTime(from + minute * MINUTE);

  useEffect(() => {
    if (!isPlaying) return;
    const timer = setTimeout(() => (minute < last ? setPosition(minute + 1) : setPlaying(false)), STEP_MS);
    return () => clearTimeout(timer);
  }, [isPlaying, minute, last]);

  function togglePlaying() {
    if (!isPlaying && minute === last) setPosition(first);
    setPlaying(!isPlaying);
  }

  const waits = report.longest.map((wait) => {
    const outcome = t(
      wait.answered_at_ms ? "live.answered" : wait.ended_at_ms ? "live.unanswered" : "live.phase.waiting",
    );
    return {
      ...wait,
      waited_ms: (wait.answered_at_ms ?? wait.ended_at_ms ?? serverNow()) - wait.started_at_ms,
      detail: [formatTime(wait.started_at_ms), outcome, queueName(wait.queue)].join(" · "),
    };
  });

  function open(id: string) {
    const wait = waits.find(({ conversation }) => conversation === id);
    if (!wait) return;
    const minuteAfter = (ms: number) => Math.floor((wait.started_at_ms + ms - from) / MINUTE);
    const peak = (values: number[] = []) =>
      Math.max(0, ...values.slice(minuteAfter(0), minuteAfter(wait.waited_ms) + 1));
    const queue = report.queues[wait.queue];
    const peaks = { waiting: peak(queue?.waiting), serving: peak(queue?.serving), available: peak(counts.available) };
    setPlaying(false);
    setPosition(minuteAfter(0));
    setOpened({ id, note: t("live.playback.wait", { duration: formatDuration(wait.waited_ms), ...peaks }) });
  }

  const queues = Object.entries(report.queues).map(([id, queue]) => ({ id, name: queueName(id), ...queue }));
  return (
    <>
      <Card title={t("live.playback.title")} description={t("live.playback.hint")}>
        <Chart
          label={t("live.playback.title")}
          labels={labels}
          series={series}
          unit="count"
          marker={minute - first}
          onSelect={(index) => setPosition(first + index)}
        />
        <div className={styles.player}>
          <IconButton
            variant="primary"
            icon={isPlaying ? Pause : Play}
            label={t(isPlaying ? "live.playback.pause" : "live.playback.play")}
            onPress={togglePlaying}
          />
          <input
            type="range"
            aria-label={t("live.playback.time")}
            aria-valuetext={time}
            min={first}
            max={last}
            value={minute}
            onChange={(event) => setPosition(event.target.valueAsNumber)}
          />
          <strong>{time}</strong>
        </div>
      </Card>
      <div className={styles.board}>
        <Stats className={styles.peaks}>
          {METRICS.map((id) => (
            <Stat key={id} label={t(`live.metric.${id}`)} value={formatNumber(counts[id][minute] ?? 0)} detail={time} />
          ))}
        </Stats>
        <Panel title={t("live.queues")} meta={time}>
          <Table label={t("live.queues")}>
            <thead>
              <tr>
                <th>{t("live.queue")}</th>
                <th data-numeric>{t("live.metric.waiting")}</th>
                <th data-numeric>{t("live.metric.serving")}</th>
              </tr>
            </thead>
            <tbody>
              {queues.sort(byName).map(({ id, name, waiting, serving }) => (
                <tr key={id}>
                  <th scope="row">{name}</th>
                  <td data-numeric>{formatNumber(waiting[minute] ?? 0)}</td>
                  <td data-numeric>{formatNumber(serving[minute] ?? 0)}</td>
                </tr>
              ))}
            </tbody>
          </Table>
        </Panel>
        <LongestWaits waits={waits} onOpen={canRead ? open : undefined} />
      </div>
      {opened && <ConversationSheet {...opened} onClose={() => setOpened(undefined)} />}
    </>
  );
}
