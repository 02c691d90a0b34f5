import type { Conversation } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Eye } from "lucide-react";
import { accessTo } from "@/conversation/access";
import { attempt, supervise } from "@/conversation/operations";
import { getSession, pageSource, useSession } from "@/data";
import { t } from "@/i18n";
import { Button } from "@/ui";
import type { Agent } from "./model";

/** The open conversations in which an agent has any role. */
export const agentConversations = (agent: string) => ({
  queryKey: ["agent-conversations", agent],
  ...pageSource({ agent, sort: "updated" }),
});

const canMonitor = (conversation: Conversation) =>
  conversation.phase === "assigned" && accessTo(conversation, getSession()).canSupervise;

/** Joins the conversation that `find` returns, if any, and opens it. */
function JoinButton({ find }: { find: () => Promise<Conversation | undefined> }) {
  const navigate = useNavigate();
  async function monitor() {
    const conversation = await find();
    if (!conversation) return;
    // A supervisor who is already coaching or has barged in keeps that role.
    if (!accessTo(conversation, getSession()).role) await supervise(conversation, "monitor");
    await navigate({ href: `/conversations/${conversation.number}` });
  }
  const { mutate, isPending } = useMutation({ mutationFn: () => attempt(monitor) });
  return (
    <Button size="sm" icon={Eye} isPending={isPending} onPress={() => mutate()}>
      {t("conversation.action.monitor")}
    </Button>
  );
}

export function MonitorButton({ conversation }: { conversation: Conversation }) {
  return canMonitor(conversation) && <JoinButton find={async () => conversation} />;
}

/** Monitors the agent's most recently active chat or call. */
export function MonitorAgentButton({ agent, onNothingLive }: { agent: Agent; onNothingLive: () => void }) {
  const { agent: me, permissions } = useSession();
  async function find() {
    const { conversations } = await agentConversations(agent.id).fetch();
    const found = conversations.find((one) => one.live && one.assignee === agent.id && canMonitor(one));
    if (!found) onNothingLive();
    return found;
  }
  const canSupervise = permissions.includes("conversations:manage") && permissions.includes("conversations:handle");
  return canSupervise && agent.id !== me && <JoinButton find={find} />;
}
