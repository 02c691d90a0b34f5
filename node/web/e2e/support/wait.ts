import { setTimeout as delay } from "node:timers/promises";

type Falsy = undefined | null | false | 0 | "";

/**
 * Polls `check` and returns its first truthy result. Use `expect.poll` if you do not need the result.
 * Throws if `check` throws, or with `description` in the message after `timeoutMs`.
 */
export async function waitFor<T>(
  description: string,
  check: () => T | Falsy | Promise<T | Falsy>,
  timeoutMs = 30_000,
): Promise<T> {
  const deadline = Date.now() + timeoutMs;
  for (let intervalMs = 25; ; intervalMs = Math.min(intervalMs * 2, 250)) {
    const result = await check();
    if (result) return result;
    if (Date.now() > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting for ${description}`);
    await delay(intervalMs);
  }
}
