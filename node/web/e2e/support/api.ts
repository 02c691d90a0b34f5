import { randomInt } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import type { components } from "../../sdk/schema";

export type Schemas = components["schemas"];

const RETRY_FOR_MS = 30_000;
const INSTANCE = randomInt(2 ** 47);
let requestCount = 0;

/** A response with an error status. The message includes the body. */
export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/**
 * A JSON client for test setup and assertions. It retries through a failover with one idempotency key, and throws
 * {@link ApiError} on other error statuses. `base` is called for each attempt, so that it can skip stopped nodes.
 */
export class Api {
  readonly token: string;
  readonly #base: () => string;

  constructor(base: () => string, token: string) {
    this.#base = base;
    this.token = token;
  }

  get = <T = unknown>(path: string) => this.request<T>("GET", path);
  post = <T = unknown>(path: string, body: object = {}) => this.request<T>("POST", path, body);
  put = <T = unknown>(path: string, body: object) => this.request<T>("PUT", path, body);
  patch = <T = unknown>(path: string, body: object) => this.request<T>("PATCH", path, body);
  delete = <T = unknown>(path: string) => this.request<T>("DELETE", path);

  /** Sends a `Blob` as is with its media type, and any other body as JSON. */
  async request<T>(method: string, path: string, body?: object): Promise<T> {
    const headers = {
      authorization: `Bearer ${this.token}`,
      "content-type": body instanceof Blob ? body.type : "application/json",
      "idempotency-key": `${INSTANCE}-${++requestCount}`,
    };
    const init = { method, headers, body: body instanceof Blob ? body : JSON.stringify(body) };
    const deadline = Date.now() + RETRY_FOR_MS;
    for (;;) {
      try {
        const response = await fetch(this.#base() + path, init);
        const text = await response.text();
        if (!response.ok) throw new ApiError(response.status, `${method} ${path}: ${response.status} ${text}`);
        return text && /[/+]json/.test(response.headers.get("content-type") ?? "") ? JSON.parse(text) : (text as T);
      } catch (error) {
        const isTransient = error instanceof ApiError ? [503, 504].includes(error.status) : error instanceof TypeError;
        if (!isTransient || Date.now() > deadline) throw error;
        await delay(200);
      }
    }
  }
}
