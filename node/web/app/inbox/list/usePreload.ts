import { useCallback, useEffect, useRef } from "react";
import { getConnection } from "@/data";

/** Returns a function that loads the transcript most likely to be opened next. Each call replaces the previous one. */
export function usePreload(): (conversation: string, delayMs?: number) => void {
  const pending = useRef<{ timer?: number; release?: () => void }>({});
  useEffect(
    () => () => {
      clearTimeout(pending.current.timer);
      pending.current.release?.();
      pending.current = {};
    },
    [],
  );
  return useCallback((conversation, delayMs) => {
    const follow = () => {
      const previous = pending.current.release;
      pending.current.release = getConnection().transcripts.follow(conversation);
      previous?.();
    };
    clearTimeout(pending.current.timer);
    if (delayMs) pending.current.timer = window.setTimeout(follow, delayMs);
    else follow();
  }, []);
}
