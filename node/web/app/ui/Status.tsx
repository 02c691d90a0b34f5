import { AlarmClock, CircleCheck, CircleDashed, CircleDot } from "lucide-react";
import { t } from "@/i18n";
import { Badge } from "./Badge";
import styles from "./Badge.module.css";

export const STATUS_ICONS = { open: CircleDot, pending: CircleDashed, snoozed: AlarmClock, resolved: CircleCheck };
const STATUS_TONES = { open: "info", pending: "warning", snoozed: "neutral", resolved: "success" } as const;
type Status = keyof typeof STATUS_ICONS;

export function statusLabel(status: Status): string {
  return t(`ui.status.${status}`);
}

interface StatusBadgeProps {
  status: Status | null | undefined;
  spam?: boolean | null;
  deleted?: boolean | null;
}

export function StatusBadge({ status, spam, deleted }: StatusBadgeProps) {
  if (deleted) return <Badge tone="danger">{t("conversation.trash.badge")}</Badge>;
  if (spam) return <Badge tone="danger">{t("conversation.spam.badge")}</Badge>;
  return (
    status && (
      <Badge tone={STATUS_TONES[status]} icon={STATUS_ICONS[status]}>
        {statusLabel(status)}
      </Badge>
    )
  );
}

/** The priorities that agents choose from: Urgent, High, Normal and Low. */
export const PRIORITIES = [9, 7, 5, 2] as const;

/** Returns the level that a priority from 0 to 9 is shown as. Routing rules can set any of the ten. */
export function priorityLevel(priority: number): "low" | "normal" | "high" | "urgent" {
  if (priority >= 9) return "urgent";
  if (priority >= 7) return "high";
  return priority >= 4 ? "normal" : "low";
}

export function priorityLabel(priority: number): string {
  return t(`ui.priority.${priorityLevel(priority)}`);
}

/** One to three bars, or an exclamation mark if urgent. Screen readers skip it, so pair it with `priorityLabel`. */
export function PriorityIcon({ priority, size = 16 }: { priority: number; size?: number }) {
  const level = priorityLevel(priority);
  return (
    <svg
      aria-hidden="true"
      viewBox="0 0 16 16"
      width={size}
      height={size}
      className={styles.priority}
      data-level={level}
    >
      {level === "urgent" ? (
        <>
          <rect x="1.5" y="1.5" width="13" height="13" rx="3.5" />
          <path d="M8 4.75v3.5m0 3v0" stroke="var(--on-solid)" strokeWidth="1.8" strokeLinecap="round" />
        </>
      ) : (
        <>
          <rect x="2" y="9" width="3" height="5" rx="1" />
          <rect x="6.5" y="6" width="3" height="8" rx="1" opacity={level === "low" ? 0.3 : 1} />
          <rect x="11" y="2" width="3" height="12" rx="1" opacity={level === "high" ? 1 : 0.3} />
        </>
      )}
    </svg>
  );
}
