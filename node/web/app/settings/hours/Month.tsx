import { ChevronLeft, ChevronRight } from "lucide-react";
import { useState } from "react";
import { Actions, Hint, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, IconButton } from "@/ui";
import type { Calendar } from "../policy";
import { HolidayDialog } from "./Holidays";
import styles from "./Hours.module.css";
import {
  formatDate,
  formatHours,
  formatMonth,
  type Holiday,
  holidayOn,
  today,
  typicalHours,
  WEEKDAYS,
  weekdayName,
  weekdayOf,
  weeklyHours,
} from "./schedule";

/** A month of the schedule. Choosing a day closes it, or opens it if it is closed. */
export function Month({ scope }: { scope: Scope<Calendar> }) {
  const [offset, setOffset] = useState(0);
  const [edited, setEdited] = useState<Holiday>();
  const now = new Date();
  const dayAt = (day: number, months = offset) => new Date(Date.UTC(now.getFullYear(), now.getMonth() + months, day));
  const dates = Array.from({ length: dayAt(0, offset + 1).getUTCDate() }, (_, index) =>
    dayAt(index + 1)
      .toISOString()
      .slice(0, 10),
  );
  const arrows = (
    <Actions>
      <IconButton
        size="sm"
        icon={ChevronLeft}
        label={t("policy.month.previous")}
        onPress={() => setOffset(offset - 1)}
      />
      <IconButton size="sm" icon={ChevronRight} label={t("policy.month.next")} onPress={() => setOffset(offset + 1)} />
    </Actions>
  );
  return (
    <Card title={formatMonth(dayAt(1))} action={arrows}>
      <div className={styles.month}>
        {WEEKDAYS.map((day) => (
          <span key={day} aria-hidden>
            {weekdayName(day, "short")}
          </span>
        ))}
        {dates.map((date, index) => {
          const holiday = holidayOn(scope.value, date);
          const hours = holiday ? (holiday.hours ?? []) : weeklyHours(scope.value, weekdayOf(date));
          const label = [formatDate(date), formatHours(hours), holiday?.name].filter(Boolean).join(" · ");
          return (
            <button
              key={date}
              type="button"
              title={label}
              aria-label={label}
              aria-current={date === today() ? "date" : undefined}
              data-state={holiday ? "holiday" : hours.length ? "open" : "closed"}
              disabled={!scope.canEdit}
              style={{ gridColumn: weekdayOf(date) }}
              onClick={() => setEdited(holiday ?? { date, hours: hours.length ? [] : typicalHours(scope.value) })}
            >
              {index + 1}
            </button>
          );
        })}
      </div>
      <Actions>
        <Badge tone="success">{t("policy.hours.open")}</Badge>
        <Badge tone="warning">{t("policy.holiday")}</Badge>
      </Actions>
      {scope.canEdit && <Hint>{t("policy.month.hint")}</Hint>}
      {edited && <HolidayDialog scope={scope} holiday={edited} onClose={() => setEdited(undefined)} />}
    </Card>
  );
}
