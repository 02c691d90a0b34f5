import { useCallback, useEffect, useMemo, useState, useSyncExternalStore } from "react";

/** Returns whether a CSS media query matches, and renders again when that changes. */
export function useMediaQuery(query: string): boolean {
  const media = useMemo(() => matchMedia(query), [query]);
  const subscribe = useCallback(
    (notify: () => void) => {
      // Paper is as narrow as a phone, but printing must not unmount the panes of a wide window.
      const onChange = () => matchMedia("print").matches || notify();
      media.addEventListener("change", onChange);
      return () => media.removeEventListener("change", onChange);
    },
    [media],
  );
  return useSyncExternalStore(subscribe, () => media.matches);
}

/** Returns whether the window has room for only one pane. */
export function useIsPhone(): boolean {
  return useMediaQuery("(max-width: 767px)");
}

const clocks = new Map<number, { timer: number; listeners: Set<(now: number) => void> }>();

/** Returns the time in Unix milliseconds, and renders again at an interval. Equal intervals share one timer. */
export function useNow(intervalMs = 30_000): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const listeners = clocks.get(intervalMs)?.listeners ?? new Set();
    const timer =
      clocks.get(intervalMs)?.timer ??
      window.setInterval(() => {
        for (const listener of listeners) listener(Date.now());
      }, intervalMs);
    clocks.set(intervalMs, { timer, listeners: listeners.add(setNow) });
    return () => {
      listeners.delete(setNow);
      if (listeners.size > 0) return;
      clearInterval(timer);
      clocks.delete(intervalMs);
    };
  }, [intervalMs]);
  return now;
}
