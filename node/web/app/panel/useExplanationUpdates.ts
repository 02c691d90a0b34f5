import { useEffect } from "react";
import { onFrame, refresh } from "@/data";

/** Refetches the explanations of a followed conversation when its state or its place in the queue changes. */
export function useExplanationUpdates(id: string, isQueued: boolean): void {
  useEffect(() => {
    if (!isQueued) return;
    return onFrame((frame) => {
      if ((frame.type === "conversation" || frame.type === "waiting") && frame.conversation === id)
        refresh({ queryKey: ["explanation", id] });
    });
  }, [id, isQueued]);
}
