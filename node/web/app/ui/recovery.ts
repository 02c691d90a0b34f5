import { t } from "@/i18n";
import { toast } from "./Toast";

const RETRY_MS = 2000;
let isWaiting = false;

/**
 * Returns whether code that loads on demand failed to arrive, as happens after an upgrade or a node failure.
 * Browsers cache a failed import, so only a reload recovers. They report it with no distinct error type.
 */
export function isChunkError(error: unknown): boolean {
  return (
    error instanceof Error &&
    /dynamically imported module|module script failed|Unable to preload CSS/.test(error.message)
  );
}

async function isReachable(): Promise<boolean> {
  try {
    return (await fetch("/sign-in", { cache: "no-store", signal: AbortSignal.timeout(5000) })).ok;
  } catch {
    return false;
  }
}

/** Reloads the page once its server responds. Reloading earlier would replace the application with an error page. */
export async function reloadWhenReachable(): Promise<void> {
  if (isWaiting) return;
  isWaiting = true;
  for (let attempt = 0; !(await isReachable()); attempt++) {
    if (attempt === 0) toast(t("ui.waitingForServer"));
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
  isWaiting = false;
  location.reload();
}
