import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { BUSY } from "@/agent/status";
import {
  command,
  conversationQuery,
  getConversation,
  getSession,
  queryClient,
  updateConversation,
  useAgentState,
} from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { accessTo } from "./access";

/** Live work needs a presence. Away provides one without attracting offers. Returns whether it signed in. */
export async function ensurePresence(reason: string): Promise<boolean> {
  if (useAgentState.getState().presence !== "offline") return false;
  await command({ type: "sign_in", presence: { state: "away", reason } });
  return true;
}

/** Makes the user the assignee. Throws `already_assigned` if a colleague took an unassigned conversation first. */
export async function claim(current: Conversation, update?: ConversationUpdate): Promise<void> {
  const { conversation, epoch } = current;
  if (accessTo(current, getSession()).isOffered && epoch != null) {
    await command({ type: "accept", conversation, epoch });
    await queryClient.fetchQuery({ ...conversationQuery(conversation), staleTime: 0 });
    return;
  }
  if (current.live && (await ensurePresence(BUSY.reason)))
    toast.success(t("agent.status.nowBusy"), { description: t("agent.status.nowBusy.detail") });
  await updateConversation(conversation, { ...update, assignee: getSession().agent, if_unassigned: !current.assignee });
}

/** Replies that follow each other quickly wait for the same request, which keeps them in order. */
const preparing = new Map<string, Promise<unknown>>();

/** Opens a conversation and, if it is unassigned, assigns it to the user. Returns nothing if neither is needed. */
export function prepareReply(id: string): Promise<unknown> | undefined {
  const conversation = getConversation(id);
  if (!conversation || preparing.has(id)) return preparing.get(id);
  const { role, canClaim } = accessTo(conversation, getSession());
  if (role || (!canClaim && conversation.status === "open")) return undefined;
  const request = canClaim ? claim(conversation, { status: "open" }) : updateConversation(id, { status: "open" });
  preparing.set(
    id,
    request.finally(() => preparing.delete(id)),
  );
  return preparing.get(id);
}
