import { after } from "@kaiwa/sdk";
import { storageKey } from "@/data";
import { outboxKey, publish, useOutbox } from "./store";

const ORPHAN_AGE_MS = 30_000;

/** Continues what tabs that were closed or reloaded left unsent. Returns a function that stops watching for it. */
export function watchOutbox(): () => void {
  async function resume() {
    publish();
    if (useOutbox.getState().length) (await import("./send")).resumeOutbox();
  }
  function onStorage({ key }: StorageEvent) {
    if (!key?.startsWith(outboxKey(""))) return;
    publish();
    // Without Web Locks, only an item's age suggests that its tab was closed.
    after(navigator.locks ? 0 : ORPHAN_AGE_MS, () => resume().catch(console.warn));
  }
  const legacy = Object.keys(localStorage).filter((key) =>
    ["unsent:", "outgoing-email:"].some((name) => key.startsWith(storageKey(name))),
  );
  const converted = legacy.length ? import("./legacy").then(({ convert }) => legacy.forEach(convert)) : undefined;
  Promise.resolve(converted).then(resume).catch(console.warn);
  addEventListener("storage", onStorage);
  addEventListener("pageshow", publish);
  return () => {
    removeEventListener("storage", onStorage);
    removeEventListener("pageshow", publish);
  };
}
