import { type CSSProperties, Fragment, useId } from "react";
import { t } from "@/i18n";
import { Table, useIsPhone } from "@/ui";
import { colorsFor } from "@/ui/color";
import { formatHourIn, formatTimeRange, HOUR } from "../calendar";
import { AddShift, AgentCell, CoverageBars, CoverageLegend, placed } from "./parts";
import { type Day, isInvalid, type Row, type ShiftActions, type Slot, shiftsOn } from "./rows";
import styles from "./Schedule.module.css";
import { lengthOf, overlaps, type Shift, type Span } from "./shifts";
import { useShiftDrag } from "./useShiftDrag";

interface DayProps {
  day: Day;
  /** The whole hours to show. */
  range: Span;
  zone: string;
  actions: ShiftActions | undefined;
}

/** One day's shifts and breaks on an axis of elapsed time, which stays true when the clocks change. */
export function Timeline({ rows, slots, ...props }: DayProps & { rows: Row[]; slots: Slot[] }) {
  const { range, zone } = props;
  const helpId = useId();
  const hours = lengthOf(range) / HOUR;
  const labelsMax = useIsPhone() ? 5 : 18;
  const step = Math.ceil(hours / labelsMax);
  const ticks = Array.from({ length: Math.floor(hours / step) }, (_, index) => range.start_ms + index * step * HOUR);
  return (
    <div className={styles.timeline} style={{ "--hours": hours } as CSSProperties}>
      <p id={helpId} hidden>
        {t("planning.timeline.hint")}
      </p>
      <Table label={t("planning.timeline")} className={styles.roster}>
        <thead>
          <tr>
            <th scope="col">{t("planning.agent")}</th>
            <th scope="col" aria-label={t("planning.shifts")} className={styles.track}>
              {ticks.map((at) => (
                <span
                  key={at}
                  className={styles.tick}
                  style={placed({ start_ms: at, end_ms: at + step * HOUR }, range)}
                >
                  {formatHourIn(at, zone)}
                </span>
              ))}
            </th>
          </tr>
          <tr>
            <CoverageLegend />
            <td className={styles.track}>
              <CoverageBars slots={slots} range={range} zone={zone} />
            </td>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <TimelineRow key={row.id} row={row} helpId={helpId} {...props} />
          ))}
        </tbody>
      </Table>
    </div>
  );
}

function TimelineRow({ row, day, range, zone, actions, helpId }: DayProps & { row: Row; helpId: string }) {
  const { preview, handlers } = useShiftDrag(range, actions);
  const shifts = shiftsOn(day, row.shifts);
  const times = ({ start_ms, end_ms }: Span) => formatTimeRange(start_ms, end_ms, zone);
  const shown = (shift: Shift) => (preview?.before.start_ms === shift.start_ms ? preview.after : shift);
  const movedSpan =
    preview && (typeof preview.handle === "number" ? preview.after.breaks[preview.handle] : preview.after);
  const detail = (movedSpan ? [movedSpan] : shifts.filter(day.owns)).map(times).join(", ");

  // Keys are positions, so that a shift or break keeps the focus while it moves.
  const bar = (shift: Shift, position: number) => (
    <Fragment key={position}>
      <button
        type="button"
        className={styles.shift}
        style={{ ...placed(shown(shift), range), ...colorsFor(shift.group) }}
        aria-label={t("planning.shift.label", { times: times(shift), group: shift.group })}
        aria-describedby={actions && helpId}
        title={shift.group}
        data-shift
        data-invalid={isInvalid(row, shift) || undefined}
        {...handlers(shift, "shift")}
      >
        <span data-edge="start" />
        <span data-edge="end" />
      </button>
      {shown(shift).breaks.map((pause, index) => overlaps(pause, range) && breakBar(shift, pause, index))}
    </Fragment>
  );
  const breakBar = (shift: Shift, pause: Shift["breaks"][number], index: number) => (
    <button
      key={index}
      type="button"
      className={styles.break}
      style={{ ...placed(pause, range), color: colorsFor(shift.group).color }}
      title={t(pause.paid ? "planning.break.paidAt" : "planning.break.unpaidAt", { times: times(pause) })}
      data-paid={pause.paid || undefined}
      {...handlers(shift, index)}
    />
  );
  return (
    <tr>
      <AgentCell row={row} detail={detail || t("planning.dayOff")} />
      <td className={styles.track}>
        {row.time_off
          .filter((absence) => overlaps(absence, range))
          .map((absence) => (
            <span key={absence.start_ms} className={styles.timeOff} style={placed(absence, range)}>
              {t("planning.timeOff")}
            </span>
          ))}
        {!shifts.some(day.owns) && <AddShift row={row} day={day} actions={actions} />}
        {shifts.map(bar)}
      </td>
    </tr>
  );
}
