import { ToggleButton, ToggleButtonGroup } from "react-aria-components";
import { t } from "@/i18n";
import { useIsPhone } from "@/ui";
import { formatDayName, formatWeekday } from "../calendar";
import { useParameters } from "../useParameters";
import styles from "./Plans.module.css";

/** Returns the day in the URL, or `undefined` for all of `days`. */
export function useDay(days: string[]): string | undefined {
  const [search] = useParameters();
  return days.find((day) => day === search.get("day"));
}

export function DayPicker({ days }: { days: string[] }) {
  const [, change] = useParameters();
  const format = useIsPhone() ? formatWeekday : formatDayName;
  return (
    <ToggleButtonGroup
      aria-label={t("planning.day")}
      disallowEmptySelection
      selectedKeys={[useDay(days) ?? "week"]}
      onSelectionChange={([key]) => change({ day: days.find((day) => day === key) })}
      className={styles.days}
    >
      <ToggleButton id="week">{t("planning.week")}</ToggleButton>
      {days.map((day) => (
        <ToggleButton key={day} id={day}>
          {format(day)}
        </ToggleButton>
      ))}
    </ToggleButtonGroup>
  );
}
