import { outboxKey, publish, useOutbox } from "./outbox";

/** Continues the emails of tabs that were closed or reloaded. Returns a function that stops watching for them. */
export function watchOutbox(): () => void {
  async function resume() {
    publish();
    if (useOutbox.getState().length) (await import("./delivery")).resumeEmails();
  }
  // Without Web Locks, a tab cannot tell whether the sending tab is still open.
  const onStorage = ({ key }: StorageEvent) =>
    key?.startsWith(outboxKey("")) && (navigator.locks ? resume() : publish());
  void resume();
  addEventListener("storage", onStorage);
  return () => removeEventListener("storage", onStorage);
}
