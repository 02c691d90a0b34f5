import type { Conversation, Schemas } from "@kaiwa/sdk";
import { Timer, TriangleAlert } from "lucide-react";
import { serverNow } from "@/data";
import { t } from "@/i18n";
import { Badge, formatDateTime, formatDuration, useNow } from "@/ui";

type Target = Schemas["SlaTarget"];

const MINUTE_MS = 60_000;

/** Returns the running target to show: the earliest of those that are at risk, or else the earliest of all. */
export function mostUrgentTarget({ sla }: Pick<Conversation, "sla">): Target | undefined {
  const running = sla?.targets.filter(({ due_ms }) => due_ms).sort((a, b) => Number(a.due_ms) - Number(b.due_ms));
  return running?.find(({ status }) => status !== "active") ?? running?.[0];
}

/** The time until a running target's deadline, or since it passed. */
export function SlaCountdown({ target: { metric, status, due_ms } }: { target: Target }) {
  const due = due_ms ?? 0;
  const left = due - serverNow();
  const distance = Math.abs(left);
  useNow(distance < 2 * MINUTE_MS ? 1000 : undefined);
  const time = formatDuration(distance < MINUTE_MS ? distance : distance - (distance % MINUTE_MS));
  const isOverdue = left <= 0 || status === "breached";
  const tone = isOverdue ? "danger" : status === "at_risk" ? "warning" : "neutral";
  const name = t(`conversation.sla.${metric}`);
  return (
    <Badge tone={tone} icon={tone === "neutral" ? Timer : TriangleAlert}>
      <span title={t("conversation.sla.due", { metric: name, time: formatDateTime(due) })}>
        <span className="sr-only">{name}: </span>
        {t(isOverdue ? "conversation.sla.overdue" : "conversation.sla.left", { time })}
      </span>
    </Badge>
  );
}
