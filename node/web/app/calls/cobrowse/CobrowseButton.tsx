import type { Conversation } from "@kaiwa/sdk";
import { SquareMousePointer } from "lucide-react";
import { errorMessage, useResources } from "@/data";
import { t } from "@/i18n";
import { IconButton, toast } from "@/ui";
import { isHandling } from "../state";
import { loadCobrowsing } from "./lazy";
import { useCobrowsing } from "./state";

/** Asks the customer to co-browse, or shows the ongoing session. Only the assignee of a chat has this button. */
export function CobrowseButton({ conversation }: { conversation: Conversation }) {
  return isHandling(conversation) && conversation.channel === "web_chat" && <StartButton conversation={conversation} />;
}

function StartButton({ conversation: { conversation, customer_present } }: { conversation: Conversation }) {
  const origins =
    useResources("widget").data?.flatMap(({ resource: { origins, cobrowse } }) =>
      cobrowse ? [...origins, ...(cobrowse.asset_origins ?? [])] : [],
    ) ?? [];
  if (origins.length === 0) return null;

  async function start() {
    const { startCobrowsing } = await loadCobrowsing();
    const ongoing = useCobrowsing.getState().find((session) => session.conversation === conversation);
    if (ongoing) ongoing.store.setState({ isMinimized: false });
    else if (customer_present) startCobrowsing(conversation, origins);
    else toast(t("calls.customerAway"));
  }
  return (
    <IconButton
      icon={SquareMousePointer}
      label={t("calls.cobrowse")}
      onPress={() => start().catch((error) => toast.error(errorMessage(error)))}
    />
  );
}
