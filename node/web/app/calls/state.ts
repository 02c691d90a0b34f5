import type { Conversation } from "@kaiwa/sdk";
import { create } from "zustand";
import { api, command, getSession, unwrap } from "@/data";
import type { CallRequest } from "../../sdk/call/signaled";

/** The tab's calls in chats. They belong to the shell, so they continue while the agent navigates. */
export const useChatCalls = create<CallRequest[]>(() => []);

/** Returns whether the user is the assignee of an ongoing conversation. */
export function isHandling(conversation: Conversation | undefined): boolean {
  return conversation?.agent === getSession().agent && ["assigned", "paused"].includes(conversation.phase);
}

export const isOnHold = ({ attributes, epoch }: Conversation) =>
  epoch != null && attributes?.["staff.on_hold"] === epoch;

/** Sets or clears a call flag. Its value is the epoch, so that it lapses when the conversation is reassigned. */
export async function setFlag(
  { conversation, epoch }: Conversation,
  flag: "on_hold" | "in_call",
  isSet: boolean,
): Promise<void> {
  const body = { attributes: { [flag]: isSet ? (epoch ?? null) : null } };
  await unwrap(api.PATCH("/v1/conversations/{conversation}/attributes", { params: { path: { conversation } }, body }));
}

/** Records a call or co-browsing in the transcript. The note can be refused once the conversation is reassigned. */
export function addNote(conversation: string, text: string): void {
  command({ type: "note", conversation, body: { text } }).catch((error) => console.warn("failed to add a note", error));
}
