import { useAgentState } from "@/data";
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
