import { type Conversation, randomId } from "@kaiwa/sdk";
import { Phone, ScreenShare, Video } from "lucide-react";
import { isPhoneCall } from "@/conversation/access";
import { useAgentState, useResources } from "@/data";
import { t } from "@/i18n";
import { IconButton, Menu, MenuItem, MenuTrigger } from "@/ui";
import type { CallKind } from "../../sdk/call/signaled";
import { isHandling, useChatCalls } from "./state";

const KINDS = [
  ["voice", Phone],
  ["video", Video],
  ["screen", ScreenShare],
] as const;

/** Lets the assignee start a call in a chat, if WebRTC is configured. */
export function CallControls({ conversation }: { conversation: Conversation }) {
  return isHandling(conversation) && conversation.channel === "web_chat" && <CallMenu conversation={conversation} />;
}

function CallMenu({ conversation: { conversation, customer_present } }: { conversation: Conversation }) {
  const calls = useChatCalls();
  const isOnPhone = useAgentState(({ active }) => Object.values(active).some(isPhoneCall));
  if (!useResources("webrtc").data?.length) return null;

  /** An agent has one microphone, but can watch one screen per customer. */
  function obstacle(kind: CallKind): string | undefined {
    if (!customer_present) return t("calls.customerAway");
    if (kind === "screen")
      return calls.some((call) => call.kind === kind && call.conversation === conversation)
        ? t("calls.alreadySharing")
        : undefined;
    return isOnPhone || calls.some((call) => call.kind !== "screen") ? t("calls.busy") : undefined;
  }
  const start = (kind: CallKind) =>
    useChatCalls.setState((all) => [...all, { id: String(randomId()), conversation, kind }], true);

  return (
    <MenuTrigger>
      <IconButton icon={Phone} label={t("calls.start")} />
      <Menu placement="bottom end">
        {KINDS.map(([kind, icon]) => (
          <MenuItem
            key={kind}
            icon={icon}
            isDisabled={Boolean(obstacle(kind))}
            description={obstacle(kind)}
            onAction={() => start(kind)}
          >
            {t(kind === "screen" ? "calls.requestScreen" : `calls.kind.${kind}`)}
          </MenuItem>
        ))}
      </Menu>
    </MenuTrigger>
  );
}
