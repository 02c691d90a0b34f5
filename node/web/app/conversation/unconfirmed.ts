// Helps with the requests that bypass the outbox, and so live only as long as the page.

import { randomId } from "@kaiwa/sdk";
import { ApiError, unwrap } from "@/data";

/** The errors after which a request may have been carried out, besides the temporary ones. */
const INCONCLUSIVE = ["outcome_unknown", "idempotency_key_in_use", "idempotency_result_unavailable"];

/** The idempotency keys of the requests whose outcome is unknown, by their content. */
const keys = new Map<string, string>();

/**
 * Makes a request that must not have its effect twice. If its outcome stays unknown, the next one with the same `content`
 * repeats it under the same key. That skips `prepare`, which could undo the first one's effect. `wasDone` means that an
 * earlier call had succeeded after all. Throws an `ApiError`.
 */
export async function requestOnce<Data>(
  content: unknown,
  request: (headers: Record<string, string>) => Promise<{ data?: Data; error?: unknown; response: Response }>,
  prepare?: () => unknown,
): Promise<{ data: Data; wasDone: boolean }> {
  const id = JSON.stringify(content);
  const earlier = keys.get(id);
  if (!earlier) await prepare?.();
  const key = keys.get(id) ?? String(randomId());
  keys.set(id, key);
  try {
    const result = await request({ "Idempotency-Key": key });
    const data = await unwrap(result);
    keys.delete(id);
    return { data, wasDone: Boolean(earlier) && result.response.headers.has("idempotent-replayed") };
  } catch (error) {
    const isRefusal = error instanceof ApiError && !error.isTemporary && !INCONCLUSIVE.includes(error.code);
    if (isRefusal) keys.delete(id);
    throw error;
  }
}
