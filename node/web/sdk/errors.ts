import type { Schemas } from "./types";

/** A failed request or command. `message` is the server's English description. */
export class ApiError extends Error {
  override readonly name = "ApiError";
  /** A code from the error reference, or `network` if no node responded. */
  readonly code: string;
  /** The HTTP status. Network and WebSocket errors have none. */
  readonly status: number | undefined;
  /** The invalid fields of the request body, or a more specific cause, such as the `reason` of an error frame. */
  readonly errors: Schemas["FieldProblem"][];

  constructor({
    code = "internal",
    detail,
    status,
    errors = [],
    reason,
  }: Partial<Schemas["Problem"]> & { reason?: string | null }) {
    super(detail ?? code);
    this.code = code;
    this.status = status;
    this.errors = reason ? [{ pointer: "", code: reason, detail: this.message }] : errors;
  }

  /** Whether the cluster was unreachable or busy, as opposed to refusing the request. */
  get isTemporary(): boolean {
    return this.code === "network" || this.status === 429 || (this.status ?? 0) >= 500;
  }

  /** Reads an error response, which may also be a proxy's HTML page. Leaves the body unconsumed. */
  static async from(response: Response): Promise<ApiError> {
    const problem = await response
      .clone()
      .json()
      .catch(() => ({ code: response.status > 500 ? "network" : undefined }));
    return new ApiError({ ...problem, status: response.status });
  }
}

/** Returns the error for a request that got no response. */
export function networkError(cause: unknown): ApiError {
  return new ApiError({ code: "network", detail: `the server could not be reached: ${String(cause)}` });
}

/** Throws if `signal` is aborted. React Native's signals have neither `throwIfAborted` nor `reason`. */
export function throwIfAborted(signal?: AbortSignal): void {
  if (signal?.aborted) throw signal.reason ?? new ApiError({ code: "canceled" });
}
