import { throwIfAborted } from "../errors";
import type { NodePool } from "../nodes";
import type { PlainRequest } from "../relay";
import { after, backoff } from "../timers";
import { errorFrom, NetworkError, RequestError } from "./errors";

/** The codes with which a node refuses a request before processing it. */
const NOT_PROCESSED = ["draining", "not_ready", "rate_limited"];
/** The codes with which Node.js reports that no connection was made. Browsers do not tell. */
const NOT_CONNECTED = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN", "UND_ERR_CONNECT_TIMEOUT"];
/** A timer with a longer delay fires at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

export interface Timeouts {
  /** The time limit of one attempt, in milliseconds. Defaults to 60 seconds. */
  timeoutMs?: number;
  /** How long to retry after the first failure, in milliseconds. Defaults to 30 seconds, and 0 disables retries. */
  retryForMs?: number;
}

export interface Limits extends Timeouts {
  signal?: AbortSignal;
}

export interface SendOptions extends Limits {
  /** Whether sending the request twice has the same effect as sending it once. */
  isRepeatable: boolean;
}

/** Throws a `TypeError` for an invalid value. The error of `fetch` would look like an outage, and can quote a secret. */
export function checkHeaders(headers: Record<string, string>): void {
  for (const [name, value] of Object.entries(headers)) {
    if (/[^\t -~]/.test(value)) throw new TypeError(`the ${name} header must contain only printable ASCII characters`);
  }
}

/** Sends requests to a cluster, with retries and failover. */
export class Sender {
  readonly #nodes: NodePool;
  readonly #defaults: Required<Timeouts>;

  constructor(nodes: NodePool, { timeoutMs = 60_000, retryForMs = 30_000 }: Timeouts) {
    this.#nodes = nodes;
    this.#defaults = { timeoutMs, retryForMs };
  }

  /** Returns a successful response. Throws a `RequestError`, or the signal's reason. */
  async send(path: string, request: PlainRequest, options: SendOptions): Promise<Response> {
    const { signal, timeoutMs = this.#defaults.timeoutMs, retryForMs = this.#defaults.retryForMs } = options;
    checkHeaders(request.headers);
    let deadline: number | undefined;
    for (let attempt = 0; ; attempt++) {
      throwIfAborted(signal);
      const node = this.#nodes.current;
      const result = await this.#attempt(node, path, request, timeoutMs, signal);
      if (!(result instanceof RequestError)) return result;
      throwIfAborted(signal);
      result.idempotencyKey = request.headers["idempotency-key"];
      if (isOutage(result)) this.#nodes.avoid(node);

      const canRetry = options.isRepeatable ? isTemporary(result) : wasNotProcessed(result);
      const delay = (result.retryAfterMs ?? 0) + backoff(attempt);
      deadline ??= performance.now() + retryForMs;
      if (!canRetry || performance.now() + delay >= deadline) throw result;
      await pause(delay, signal);
    }
  }

  async #attempt(node: string, path: string, request: PlainRequest, timeoutMs: number, signal?: AbortSignal) {
    const controller = new AbortController();
    const abort = () => controller.abort();
    const cancelTimeout = after(Math.min(timeoutMs, TIMER_MAX_MS), abort);
    signal?.addEventListener("abort", abort);
    try {
      const response = await this.#nodes.fetch(node, path, request, controller.signal);
      return response.ok ? response : await errorFrom(response);
    } catch (error) {
      const cause = (error as Error).cause ?? error;
      const reason = controller.signal.aborted ? `timed out after ${timeoutMs} ms` : String(cause);
      const detail = `no response from ${node}: ${reason}`;
      return Object.assign(new NetworkError({ code: "network", detail }), { cause });
    } finally {
      cancelTimeout();
      signal?.removeEventListener("abort", abort);
    }
  }
}

/** Returns whether another node may do better. A 502 from kaiwa itself is about a third party, such as an LLM. */
function isOutage({ code, status }: RequestError): boolean {
  if (status === 502) return ["unexpected_response", "node_unreachable"].includes(code);
  return status === undefined || status === 503 || status === 504;
}

function isTemporary(error: RequestError): boolean {
  return isOutage(error) || error.status === 429 || error.code === "idempotency_key_in_use";
}

function wasNotProcessed({ code, cause }: RequestError): boolean {
  return NOT_PROCESSED.includes(code) || NOT_CONNECTED.includes((cause as { code?: string } | undefined)?.code ?? "");
}

/** Resolves after `ms`, or as soon as `signal` is aborted. */
function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = () => {
      cancel();
      signal?.removeEventListener("abort", finish);
      resolve();
    };
    const cancel = after(ms, finish);
    signal?.addEventListener("abort", finish);
  });
}
