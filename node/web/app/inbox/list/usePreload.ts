import { useCallback, useEffect, useRef } from "react";
import { getConnection } from "@/data";

const HOVER_INTENT_MS = 60;

/** Returns a function that loads the transcript most likely to be opened next. Each call replaces the previous one. */
export function usePreload(): (conversation: string) => void {
  const pending = useRef<{ timer?: number; release?: () => void }>({});
  useEffect(
    () => () => {
      clearTimeout(pending.current.timer);
      pending.current.release?.();
      pending.current = {};
    },
    [],
  );
  return useCallback((conversation) => {
    clearTimeout(pending.current.timer);
    pending.current.timer = window.setTimeout(() => {
      const previous = pending.current.release;
      pending.current.release = getConnection().transcripts.follow(conversation);
      previous?.();
    }, HOVER_INTENT_MS);
  }, []);
}
