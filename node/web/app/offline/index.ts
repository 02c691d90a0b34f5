import { sleep } from "@kaiwa/sdk";
import { readLastUser, useOfflineStart } from "@/data/lastUser";
import { keepApplication } from "./application";
import { keepCopy, restoreCopy } from "./copy";

const PROBE_MS = 10_000;

/** Looks for another node on which to sign in, in case only the one that served the page is down. */
async function findFallback(): Promise<void> {
  const others = (readLastUser()?.nodes ?? []).flatMap((node) => {
    const { origin } = new URL(node.includes("://") ? node.replace(/^ws/, "http") : `${location.protocol}//${node}`);
    return origin === location.origin ? [] : origin;
  });
  const probe = (origin: string) =>
    fetch(`${origin}/sign-in`, { method: "HEAD", mode: "no-cors", signal: AbortSignal.timeout(PROBE_MS) }).then(
      () => origin,
    );
  while (others.length && useOfflineStart.getState()) {
    const fallback = await Promise.any(others.map(probe)).catch(() => undefined);
    if (useOfflineStart.getState()) useOfflineStart.setState({ fallback });
    await sleep(PROBE_MS);
  }
}

/** Fills the inbox from the device after a start without the server. Never rejects. */
export async function startOffline(): Promise<void> {
  void findFallback();
  await restoreCopy().catch(console.warn);
}

/** Stores what a later start without a connection needs. Call it once. */
export function prepareForOffline(): void {
  keepApplication().catch(console.warn);
  keepCopy().catch(console.warn);
}
