const LOCK_PREFIX = "kaiwa:instance:";
/** The instances that this page has released, where there are no Web Locks. */
const released = new Set<number>();

/** Returns a random integer below 2^53. It is unique, but not suitable as a secret. */
export function randomId(): number {
  if (!globalThis.crypto?.getRandomValues) return Math.floor(Math.random() * 2 ** 53);
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high & 0x1fffff) * 2 ** 32 + low;
}

/**
 * Claims a client instance for this page. Resolves to a function that releases it, or to `undefined` if another page
 * has it. A duplicated tab inherits `sessionStorage`, and would otherwise reuse the original's idempotency keys.
 * `isNew` means that no other page can know the instance.
 */
export async function claimInstance(instance: number, isNew = false): Promise<(() => void) | undefined> {
  if (!globalThis.document) return () => {};
  const [navigation] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  const isReload = navigation?.type === "reload";
  // Web Locks need a secure context.
  if (!globalThis.navigator?.locks) {
    return released.delete(instance) || isNew || isReload ? () => released.add(instance) : undefined;
  }
  // The page from before a reload may not have released the lock yet.
  const wait = new AbortController();
  setTimeout(() => wait.abort(), isReload ? 5000 : 700);
  return new Promise((resolve) => {
    navigator.locks
      .request(LOCK_PREFIX + instance, { signal: wait.signal }, () => new Promise<void>((release) => resolve(release)))
      .catch(() => resolve(undefined));
  });
}
