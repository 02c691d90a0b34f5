import { t } from "@/i18n";
import { Table } from "@/ui";
import { colorsFor } from "@/ui/color";
import { formatDayName, formatTimeRange } from "../calendar";
import { formatHours } from "../plans/format";
import { planName } from "../plans/names";
import { AddShift, AgentCell, CoverageBars, CoverageLegend } from "./parts";
import { type Day, isInvalid, type Row, type ShiftActions, type Slot } from "./rows";
import styles from "./Schedule.module.css";
import { overlaps, paidHours } from "./shifts";

interface WeekGridProps {
  rows: Row[];
  days: Day[];
  slots: Slot[];
  zone: string;
  actions: ShiftActions | undefined;
}

export function WeekGrid({ rows, days, slots, zone, actions }: WeekGridProps) {
  function cell(row: Row, day: Day) {
    const shifts = row.shifts.filter(day.owns);
    return (
      <td key={day.date} className={styles.day}>
        {row.time_off.some((absence) => overlaps(absence, day)) && (
          <span className={styles.timeOff}>{t("planning.timeOff")}</span>
        )}
        {shifts.map((shift, position) => (
          <button
            // biome-ignore lint/suspicious/noArrayIndexKey: the focus returns here after the shift's times have changed.
            key={position}
            type="button"
            className={styles.chip}
            style={colorsFor(shift.group)}
            title={shift.group}
            data-invalid={isInvalid(row, shift) || undefined}
            disabled={!actions}
            onClick={() => actions?.edit(shift)}
          >
            {formatTimeRange(shift.start_ms, shift.end_ms, zone)}
          </button>
        ))}
        {!shifts.length && <AddShift row={row} day={day} actions={actions} />}
      </td>
    );
  }
  return (
    <Table label={t("planning.shifts")} className={styles.roster}>
      <thead>
        <tr>
          <th scope="col">{t("planning.agent")}</th>
          {days.map(({ date }) => (
            <th key={date} scope="col" className={styles.day}>
              {formatDayName(date)}
            </th>
          ))}
        </tr>
        <tr>
          <CoverageLegend />
          {days.map((day) => (
            <td key={day.date} className={styles.day}>
              <CoverageBars slots={slots} range={day} zone={zone} />
            </td>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.id}>
            <AgentCell row={row} detail={`${formatHours(paidHours(row.shifts))} · ${planName(row.contract)}`} />
            {days.map((day) => cell(row, day))}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}
