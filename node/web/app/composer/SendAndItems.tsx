import type { Conversation } from "@kaiwa/sdk";
import { AlarmClock, Check, Hourglass } from "lucide-react";
import { useQueueResources } from "@/conversation/queries";
import { snoozePresets } from "@/conversation/snoozePresets";
import { t } from "@/i18n";
import { formatDateTime, MenuItem } from "@/ui";

/** The change of status that follows a reply. */
export interface AfterSending {
  status: "pending" | "snoozed" | "resolved";
  snoozed_until_ms?: number;
  disposition?: string;
}

/** The menu items that send a reply and then change the status. */
export function SendAndItems({
  conversation,
  onSend,
}: {
  conversation: Conversation;
  onSend: (update: AfterSending) => unknown;
}) {
  const dispositions = useQueueResources("disposition", conversation);
  const { tomorrow } = snoozePresets(new Date());
  return (
    <>
      <MenuItem icon={Hourglass} onAction={() => onSend({ status: "pending" })}>
        {t("composer.email.sendPending")}
      </MenuItem>
      <MenuItem
        icon={AlarmClock}
        description={t("composer.sendSnoozeUntil", { time: formatDateTime(tomorrow) })}
        onAction={() => onSend({ status: "snoozed", snoozed_until_ms: tomorrow })}
      >
        {t("composer.sendSnooze")}
      </MenuItem>
      <MenuItem icon={Check} onAction={() => onSend({ status: "resolved" })}>
        {t("composer.email.sendResolve")}
      </MenuItem>
      {dispositions.map(({ name }) => (
        <MenuItem key={name} icon={Check} onAction={() => onSend({ status: "resolved", disposition: name })}>
          {t("composer.email.sendResolveAs", { name })}
        </MenuItem>
      ))}
    </>
  );
}
