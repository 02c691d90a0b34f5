import { ApiError, networkError, throwIfAborted } from "./errors";
import { randomId } from "./instance";
import type { NodePool } from "./nodes";
import type { PlainRequest } from "./relay";
import { backoff, sleep } from "./timers";
import type { TokenSource } from "./types";

const TIMEOUT_MS = 60_000;
/** How long a request is retried. This covers a leader election. */
const RETRY_FOR_MS = 15_000;
/** The errors that another node may not have. */
const NODE_ERRORS = ["network", "draining", "stopping", "not_ready", "no_leader"];
const BUSY_ERRORS = ["idempotency_key_in_use", "outcome_unknown", "overloaded", "rate_limited", "tenant_throttled"];
/** The routes that may set a cookie or depend on the page's origin. They ignore idempotency keys. */
const CREDENTIAL_ROUTES = /^\/v1\/(login|invitations|password-reset|me\/(passkeys|password|recovery-codes|totp|sso))/;

/** A REST client that authenticates, fails over between nodes, and repeats writes under one idempotency key. */
export class RestClient {
  readonly #nodes: NodePool;
  readonly #tokens: TokenSource;
  readonly #instance = randomId();
  #number = 0;

  constructor(nodes: NodePool, tokens: TokenSource) {
    this.#nodes = nodes;
    this.#tokens = tokens;
  }

  /** Sends an untyped request, such as a download. Throws an `ApiError` unless the status is 2xx. */
  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const response = await this.send(new Request(this.#nodes.home + path, init));
    if (!response.ok) throw await ApiError.from(response);
    return response;
  }

  /** Sends `body` as JSON and returns the parsed response, if any. Throws an `ApiError` unless the status is 2xx. */
  async json<Result>(method: string, path: string, body?: unknown): Promise<Result> {
    const content = body !== undefined && {
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    };
    const text = await (await this.fetch(path, { method, ...content })).text();
    return (text ? JSON.parse(text) : undefined) as Result;
  }

  protected async send(original: Request): Promise<Response> {
    const { pathname, search } = new URL(original.url);
    const request: PlainRequest = { method: original.method, headers: Object.fromEntries(original.headers) };
    const isWrite = !["GET", "HEAD"].includes(request.method);
    const staysHome = isWrite && CREDENTIAL_ROUTES.test(pathname);
    const body = isWrite ? await original.arrayBuffer() : undefined;
    if (body?.byteLength) request.body = body;
    if (isWrite && !staysHome) request.headers["idempotency-key"] ??= `${this.#instance}-${++this.#number}`;

    let deadline: number | undefined;
    let hasRenewed = false;
    for (let attempt = 0; ; attempt++) {
      throwIfAborted(original.signal);
      const node = staysHome ? this.#nodes.home : this.#nodes.current;
      const { token } = this.#tokens;
      if (token) request.headers.authorization = `Bearer ${token}`;
      const result = await this.#attempt(node, pathname + search, request, original.signal);
      throwIfAborted(original.signal);
      const response = result instanceof ApiError ? undefined : result;
      if (response?.ok) return response;
      const error = result instanceof ApiError ? result : await ApiError.from(result);

      if (token && ["token_expired", "session_expired"].includes(error.code) && this.#tokens.renew && !hasRenewed) {
        hasRenewed = true;
        if (this.#tokens.token === token) await this.#tokens.renew();
        continue;
      }
      const isNodeError = NODE_ERRORS.includes(error.code);
      if (isNodeError) this.#nodes.avoid(node);
      const delay = Number(response?.headers.get("retry-after")) * 1000 || backoff(attempt);
      deadline ??= performance.now() + RETRY_FOR_MS;
      if (staysHome || !(isNodeError || BUSY_ERRORS.includes(error.code)) || performance.now() + delay > deadline) {
        if (response && error.code !== "network") return response;
        throw error;
      }
      await sleep(delay);
    }
  }

  async #attempt(node: string, path: string, request: PlainRequest, signal: AbortSignal): Promise<Response | ApiError> {
    const controller = new AbortController();
    const abort = () => controller.abort();
    const timer = setTimeout(abort, TIMEOUT_MS);
    const unsubscribe = this.#nodes.unresponsive.subscribe((silent) => silent === node && abort());
    signal.addEventListener("abort", abort);
    try {
      return await this.#nodes.fetch(node, path, request, controller.signal);
    } catch (error) {
      return networkError(error);
    } finally {
      clearTimeout(timer);
      unsubscribe();
      signal.removeEventListener("abort", abort);
    }
  }
}
