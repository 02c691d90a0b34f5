import { Undo2 } from "lucide-react";
import { t } from "@/i18n";
import { channelLabel, MenuItem } from "@/ui";

/** Takes the place of Edit and Unsend in the menu of a message that a channel has delivered. */
export function NotRecallable({ channel }: { channel: string }) {
  return (
    <MenuItem
      isDisabled
      icon={Undo2}
      description={t("conversation.revise.notRecallable", { channel: channelLabel(channel) })}
    >
      {t("conversation.revise.unavailable")}
    </MenuItem>
  );
}
