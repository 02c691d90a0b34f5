import { lazy, Suspense } from "react";
import { useShallow } from "zustand/react/shallow";
import { isPhoneCall } from "@/conversation/access";
import { useAgentState } from "@/data";
import { CobrowseCard } from "./cobrowse/lazy";
import { useCobrowsing } from "./cobrowse/state";
import { PhonePanel } from "./lazy";
import { useChatCalls } from "./state";

const CallPanel = lazy(async () => ({ default: (await import("./CallPanel")).CallPanel }));

/** Runs and shows the user's calls. Unmounting it hangs up, so it belongs in the shell. */
export function Calls({ onOpen }: { onOpen: (conversation: string) => void }) {
  const phoneCalls = useAgentState(
    useShallow(({ active }) =>
      Object.values(active)
        .filter(isPhoneCall)
        .map(({ conversation }) => conversation),
    ),
  );
  const chatCalls = useChatCalls();
  const sessions = useCobrowsing();
  return (
    <Suspense>
      {phoneCalls.map((id) => (
        <PhonePanel key={id} id={id} onOpen={onOpen} />
      ))}
      {chatCalls.map((request) => (
        <CallPanel key={request.id} request={request} onOpen={onOpen} />
      ))}
      {sessions.map((session) => (
        <Suspense key={session.id}>
          <CobrowseCard session={session} onOpen={onOpen} />
        </Suspense>
      ))}
    </Suspense>
  );
}
