import type { Schemas } from "@kaiwa/sdk";
import type { ReactNode } from "react";
import { t } from "@/i18n";
import { formatDuration } from "@/ui";
import styles from "./Goal.module.css";

type Goal = Schemas["ServiceLevelGoal"];

/** Formats as "Goal: 80% in 20s". */
export function goalLabel({ percent, threshold_ms }: Goal): string {
  return threshold_ms == null
    ? t("ui.goal", { percent })
    : t("ui.goalWithin", { percent, time: formatDuration(threshold_ms) });
}

export const isBelowGoal = (share?: number | null, goal?: Goal | null) =>
  share != null && goal != null && share < goal.percent / 100;

interface GoalMeterProps {
  share?: number | null;
  goal?: Goal | null;
}

/** A bar for a service level, which is a fraction, with a tick at its goal. It is empty without both. */
export function GoalMeter({ share, goal }: GoalMeterProps) {
  if (share == null || !goal) return null;
  const isBelow = isBelowGoal(share, goal);
  const label = t(isBelow ? "ui.goalMissed" : "ui.goalMet", { goal: goalLabel(goal) });
  return (
    <span role="img" aria-label={label} title={label} className={styles.meter} data-below={isBelow || undefined}>
      <span className={styles.level} style={{ width: `${100 * share}%` }} />
      <span className={styles.tick} style={{ left: `${goal.percent}%` }} />
    </span>
  );
}

/** A meter and its value for a table cell. Values have the same width, so that the meters line up across rows. */
export function GoalValue({ children, ...meter }: GoalMeterProps & { children: ReactNode }) {
  return (
    <>
      <GoalMeter {...meter} />
      <span className={styles.value}>{children}</span>
    </>
  );
}
