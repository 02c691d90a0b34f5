import { ApiError } from "../errors";
import type { Schemas } from "../types";

/** A REST request that failed. Its subclass depends on the HTTP status, and `code` gives the exact reason. */
export class RequestError extends ApiError {
  /** How long the server asked the client to wait, in milliseconds. */
  retryAfterMs?: number;
  /** The key that was sent. If the outcome is unknown, repeat the request with this key. */
  idempotencyKey?: string;
}

/** No node responded, so a write may or may not have been applied. The code is `network`. */
export class NetworkError extends RequestError {}
/** Status 401: the credential is missing, invalid or expired. */
export class AuthenticationError extends RequestError {}
/** Status 403: the credential lacks a permission. */
export class PermissionDeniedError extends RequestError {}
/** Status 404: the object does not exist, or the caller cannot see it. */
export class NotFoundError extends RequestError {}
/** Status 409: the object's state does not allow the request. */
export class ConflictError extends RequestError {}
/** Status 429: the caller exceeded a limit. */
export class RateLimitError extends RequestError {}
/** Any other status below 500. `errors` lists the invalid fields. */
export class InvalidRequestError extends RequestError {}
/** Status 500 or above. */
export class ServerError extends RequestError {}

const BY_STATUS: Record<number, typeof RequestError> = {
  401: AuthenticationError,
  403: PermissionDeniedError,
  404: NotFoundError,
  409: ConflictError,
  429: RateLimitError,
};

type ErrorBody = Partial<Schemas["Problem"]> & { error?: string; error_description?: string };

/** Reads problem details (RFC 9457), an OAuth error (RFC 6749, section 5.2) or a proxy's error page. */
export async function errorFrom(response: Response): Promise<RequestError> {
  const { status } = response;
  const body: ErrorBody = (await response.json().catch(() => null)) ?? {};
  const ErrorClass = BY_STATUS[status] ?? (status < 500 ? InvalidRequestError : ServerError);
  const error = new ErrorClass({
    status,
    code: [body.code, body.error].find((code) => typeof code === "string") ?? "unexpected_response",
    detail: body.detail ?? body.error_description ?? `the server responded with status ${status}`,
    errors: body.errors,
  });
  error.retryAfterMs = parseRetryAfter(response.headers.get("retry-after") ?? "");
  return error;
}

function parseRetryAfter(value: string): number | undefined {
  const ms = /^\d+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - Date.now();
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}
