import { useEffect, useRef } from "react";
import { onFrame, refresh, useWatch } from "@/data";

/** In a large workspace, presence changes every second. */
const PRESENCE_THROTTLE_MS = 5000;

/** Refetches the explanations of a followed conversation when its state, its place in line or any presence changes. */
export function useExplanationUpdates(id: string, isQueued: boolean): void {
  const timer = useRef<number>(undefined);
  // The first update counts too, because the explanation can be older than the watch.
  useWatch("presence", isQueued ? {} : undefined, () => {
    timer.current ??= window.setTimeout(() => {
      timer.current = undefined;
      refresh({ queryKey: ["explanation"] });
    }, PRESENCE_THROTTLE_MS);
  });
  useEffect(() => {
    if (!isQueued) return;
    return onFrame((frame) => {
      if ((frame.type === "conversation" || frame.type === "waiting") && frame.conversation === id)
        refresh({ queryKey: ["explanation", id] });
    });
  }, [id, isQueued]);
}
