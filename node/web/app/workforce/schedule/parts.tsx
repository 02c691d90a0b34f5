/** The parts that the week grid and the day timeline share. */
import { Plus, TriangleAlert } from "lucide-react";
import type { ReactNode } from "react";
import { t } from "@/i18n";
import { Avatar, DialogTrigger, IconButton, Popover } from "@/ui";
import { formatDayName, formatTimeIn, HOUR } from "../calendar";
import { formatDecimal, formatHours, sum } from "../plans/format";
import type { Day, Row, ShiftActions, Slot } from "./rows";
import styles from "./Schedule.module.css";
import { lengthOf, overlaps, type Span } from "./shifts";
import { describeViolation } from "./Violations";

/** Returns the style that places a span within a range. */
export function placed(span: Span, range: Span) {
  const percent = (at: number) => Math.max(0, Math.min(100, (100 * (at - range.start_ms)) / lengthOf(range)));
  return { left: `${percent(span.start_ms)}%`, right: `${100 - percent(span.end_ms)}%` };
}

export function AgentCell({ row, detail }: { row: Row; detail: ReactNode }) {
  const label = t("planning.violations.of", { name: row.name });
  return (
    <th scope="row">
      <div className={styles.agent}>
        <Avatar name={row.name} size="sm" className={styles.avatar} />
        <div className={styles.name}>
          <span className="truncate">{row.name}</span>
          <small className="truncate">{detail}</small>
        </div>
        {row.violations.length > 0 && (
          <DialogTrigger>
            <IconButton size="sm" icon={TriangleAlert} label={label} className={styles.alert} />
            <Popover label={label} padded>
              {[...new Set(row.violations.map(describeViolation))].map((text) => (
                <p key={text}>{text}</p>
              ))}
            </Popover>
          </DialogTrigger>
        )}
      </div>
    </th>
  );
}

export function AddShift({ row, day, actions }: { row: Row; day: Day; actions: ShiftActions | undefined }) {
  if (!actions || !row.groups.length) return null;
  const label = t("planning.shift.addFor", { name: row.name, day: formatDayName(day.date) });
  return (
    <button type="button" aria-label={label} className={styles.add} onClick={() => actions.add(row, day)}>
      <Plus size={14} />
    </button>
  );
}

export function CoverageLegend() {
  return (
    <th scope="row">
      <ul className={styles.legend}>
        {(["overstaffed", "understaffed", "covered"] as const).map((part) => (
          <li key={part}>
            <i className={styles[part]} />
            {t(`planning.${part}`)}
          </li>
        ))}
      </ul>
    </th>
  );
}

/** A bar for each interval in a range. All ranges of the same `slots` have the same scale. */
export function CoverageBars({ slots, range, zone }: { slots: Slot[]; range: Span; zone: string }) {
  const top = Math.max(1, ...slots.map(({ scheduled, missing }) => scheduled + missing));
  const shown = slots.filter((slot) => overlaps(slot, range));
  const height = (agents: number) => ({ height: `${(100 * agents) / top}%` });
  const missingHours = sum(shown.map((slot) => (slot.missing * lengthOf(slot)) / HOUR));
  return (
    <div role="img" aria-label={`${t("planning.understaffed")} ${formatHours(missingHours)}`} className={styles.bars}>
      {shown.map(({ required, scheduled, missing, ...span }) => (
        <div
          key={span.start_ms}
          style={placed(span, range)}
          title={t("planning.slot", {
            time: formatTimeIn(span.start_ms, zone),
            required: formatDecimal(required),
            scheduled: formatDecimal(scheduled),
          })}
        >
          <i className={styles.overstaffed} style={height(scheduled + missing - required)} />
          <i className={styles.understaffed} style={height(missing)} />
          <i className={styles.covered} style={height(required - missing)} />
        </div>
      ))}
    </div>
  );
}
