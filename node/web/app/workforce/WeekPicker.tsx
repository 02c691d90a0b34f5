import { ChevronLeft, ChevronRight } from "lucide-react";
import { serverNow } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton } from "@/ui";
import { addDays, dateAt, formatDateRange, isDate, mondayOf } from "./calendar";
import { useParameters } from "./useParameters";
import styles from "./WeekPicker.module.css";

/** Returns the Monday of the week in the URL, which defaults to the current week in `zone`. */
export function useWeek(zone: string): string {
  const chosen = useParameters()[0].get("week");
  return mondayOf(isDate(chosen) ? chosen : dateAt(serverNow(), zone));
}

export function WeekPicker({ zone }: { zone: string }) {
  const week = useWeek(zone);
  const [, change] = useParameters();
  const move = (days: number) => () => change({ week: addDays(week, days) });
  return (
    <div className={styles.picker}>
      <IconButton variant="secondary" icon={ChevronLeft} label={t("workforce.previousWeek")} onPress={move(-7)} />
      <IconButton variant="secondary" icon={ChevronRight} label={t("workforce.nextWeek")} onPress={move(7)} />
      <strong aria-live="polite">{formatDateRange(week, addDays(week, 6))}</strong>
      {week !== mondayOf(dateAt(serverNow(), zone)) && (
        <Button onPress={() => change({ week: undefined })}>{t("workforce.thisWeek")}</Button>
      )}
    </div>
  );
}
