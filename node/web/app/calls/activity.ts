import { command, useAgentState } from "@/data";
import { useCobrowsing } from "./cobrowse/state";
import { isHandling, setFlag, useChatCalls } from "./state";

/** Keeps the queue from pausing a chat as idle during a call or co-browsing, when nobody types. */
export function updateInCallFlag(conversation: string): void {
  const view = useAgentState.getState().active[conversation];
  if (!view || !isHandling(view)) return;
  const ongoing = [...useChatCalls.getState(), ...useCobrowsing.getState()];
  const isInCall = ongoing.some((one) => one.conversation === conversation);
  setFlag(view, "in_call", isInCall).catch((error) => console.warn("failed to update the in-call flag", error));
}

/** Records a call or co-browsing in the transcript. The note can be refused once the conversation is reassigned. */
export function addNote(conversation: string, text: string): void {
  command({ type: "note", conversation, body: { text } }).catch((error) => console.warn("failed to add a note", error));
}
