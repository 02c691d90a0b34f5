import type { Schemas } from "@kaiwa/sdk";
import { ArrowLeftRight, Coffee } from "lucide-react";
import { serverNow } from "@/data";
import { t } from "@/i18n";
import { Badge, IconButton, Panel } from "@/ui";
import {
  addDays,
  dateAt,
  daysFrom,
  formatMonthDay,
  formatTimeRange,
  formatWeekday,
  HOUR,
  startOfDay,
} from "../calendar";
import { formatShift, type Period } from "./format";
import type { Shift } from "./queries";
import styles from "./Shifts.module.css";

const lengthOf = ({ start_ms, end_ms }: Period) => end_ms - start_ms;
const paidTime = (shift: Shift) =>
  shift.breaks.reduce((sum, pause) => sum - (pause.paid ? 0 : lengthOf(pause)), lengthOf(shift));

/** Returns the parts of `periods` that lie within `day`. */
const clip = (periods: Period[], day: Period) =>
  periods
    .map(({ start_ms, end_ms }) => ({
      start_ms: Math.max(start_ms, day.start_ms),
      end_ms: Math.min(end_ms, day.end_ms),
    }))
    .filter((part) => lengthOf(part) > 0);

interface WeekProps {
  week: string;
  zone: string;
  schedule: Schemas["MySchedule"];
  onSwap: (shift: Shift) => void;
}

export function Week(props: WeekProps) {
  const { week, zone, schedule } = props;
  const shifts = schedule.shifts.filter(({ start_ms }) => start_ms >= startOfDay(week, zone));
  const hours = shifts.reduce((sum, shift) => sum + paidTime(shift), 0) / HOUR;
  return (
    <Panel
      title={t("shifts.shifts")}
      meta={t("shifts.total", { count: shifts.length, hours: Math.round(hours * 100) / 100 })}
    >
      <ol className={styles.days}>
        {daysFrom(week).map((date) => (
          <Day key={date} {...props} date={date} />
        ))}
      </ol>
    </Panel>
  );
}

function Day({ date, week, zone, schedule, onSwap }: WeekProps & { date: string }) {
  const day = { start_ms: startOfDay(date, zone), end_ms: startOfDay(addDays(date, 1), zone) };
  // Monday also lists a night shift that began in the week before.
  const shifts = schedule.shifts.filter(
    ({ start_ms }) => start_ms < day.end_ms && (date === week || start_ms >= day.start_ms),
  );
  const timeOff = clip(schedule.time_off, day);
  const layers = {
    off: timeOff,
    work: clip(schedule.shifts, day),
    break: clip(
      schedule.shifts.flatMap(({ breaks }) => breaks),
      day,
    ),
  };
  const share = (ms: number) => `${(100 * ms) / lengthOf(day)}%`;
  const times = ({ start_ms, end_ms }: Period) => formatTimeRange(start_ms, end_ms, zone);
  return (
    <li aria-current={date === dateAt(serverNow(), zone) ? "date" : undefined}>
      <time dateTime={date} className={styles.date}>
        <strong>{formatWeekday(date)}</strong> <span>{formatMonthDay(date)}</span>
      </time>
      <div className={styles.summary}>
        {shifts.map((shift) => (
          <div key={shift.start_ms} className={styles.shift}>
            <div className={styles.summary}>
              <strong>
                {shift.start_ms < day.start_ms ? formatShift(shift, zone) : times(shift)}{" "}
                {shift.end_ms > day.end_ms && <Badge>{t("shifts.overnight")}</Badge>}
              </strong>
              <div className={styles.breaks}>
                {shift.breaks.map((pause) => (
                  <span key={pause.start_ms}>
                    <Coffee size={12} role="img" aria-label={t("shifts.activity.break")} />
                    {times(pause)}
                  </span>
                ))}
              </div>
            </div>
            {shift.start_ms > serverNow() && (
              <IconButton
                variant="secondary"
                icon={ArrowLeftRight}
                label={t("shifts.swap.title")}
                onPress={() => onSwap(shift)}
              />
            )}
          </div>
        ))}
        {timeOff.map((period) => (
          <span key={period.start_ms}>
            <Badge tone="success">{t("shifts.timeOff")}</Badge>{" "}
            {lengthOf(period) === lengthOf(day) ? t("shifts.allDay") : times(period)}
          </span>
        ))}
        {shifts.length + timeOff.length === 0 && <span className={styles.muted}>{t("shifts.activity.off")}</span>}
      </div>
      <div aria-hidden className={styles.track}>
        {Object.entries(layers).flatMap(([kind, parts]) =>
          parts.map((part) => (
            <span
              key={kind + part.start_ms}
              data-kind={kind}
              style={{ left: share(part.start_ms - day.start_ms), width: share(lengthOf(part)) }}
            />
          )),
        )}
      </div>
    </li>
  );
}
