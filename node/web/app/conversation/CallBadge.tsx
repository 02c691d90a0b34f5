import type { Conversation } from "@kaiwa/sdk";
import { PhoneCall } from "lucide-react";
import { serverNow } from "@/data";
import { t } from "@/i18n";
import { Badge, formatClock, useNow } from "@/ui";

/** Returns the state of a phone call that has not ended, or `undefined` for any other conversation. */
export function callStateOf({ channel, phase, attributes, epoch }: Conversation) {
  if (channel !== "voice") return undefined;
  if (phase === "waiting" || phase === "offered") return "waiting";
  if (phase !== "assigned") return undefined;
  return epoch != null && attributes?.["staff.on_hold"] === epoch ? "held" : "connected";
}

function Timer({ since }: { since: number }) {
  useNow(1000);
  return (
    <span role="timer" title={t("conversation.call.duration")} style={{ fontVariantNumeric: "tabular-nums" }}>
      {formatClock(Math.max(0, serverNow() - since))}
    </span>
  );
}

/** The state of a phone call in progress, and the time since it began. */
export function CallBadge({ conversation }: { conversation: Conversation }) {
  const state = callStateOf(conversation);
  if (!state) return null;
  // A customer who asked for a callback has not been on the line since the conversation began.
  const isCallback = Boolean(conversation.callback);
  return (
    <Badge icon={PhoneCall} tone={state === "connected" ? "success" : "warning"}>
      {t(`conversation.call.${isCallback && state === "waiting" ? "callback" : state}`)}{" "}
      {!isCallback && <Timer since={conversation.started_at_ms} />}
    </Badge>
  );
}
