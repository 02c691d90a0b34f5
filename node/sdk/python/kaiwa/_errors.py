"""The exceptions that requests raise."""

from __future__ import annotations

import time
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import TYPE_CHECKING, Any

import httpx

if TYPE_CHECKING:
    from .types import FieldProblem


class ApiError(Exception):
    """A request that failed. Its subclass depends on the HTTP status, and `code` gives the exact reason.

    Attributes:
        code: A stable code from the error reference.
        detail: An English description, which may change.
        status: The HTTP status, if there was a response.
        errors: The invalid fields of the request body.
        retry_after: How long the server asked the client to wait, in seconds.
        idempotency_key: The key that was sent. If the outcome is unknown, repeat the request with this key.
    """

    def __init__(self, code: str, detail: str, status: int | None = None) -> None:
        super().__init__(code, detail, status)
        self.code = code
        self.detail = detail
        self.status = status
        self.errors: list[FieldProblem] = []
        self.retry_after: float | None = None
        self.idempotency_key: str | None = None

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


class NetworkError(ApiError):
    """No node responded, so a write may or may not have been applied. The code is `network`."""


class AuthenticationError(ApiError):
    """Status 401: the credential is missing, invalid or expired."""


class PermissionDeniedError(ApiError):
    """Status 403: the credential lacks a permission."""


class NotFoundError(ApiError):
    """Status 404: the object does not exist, or the caller cannot see it."""


class ConflictError(ApiError):
    """Status 409: the object's state does not allow the request."""


class RateLimitError(ApiError):
    """Status 429: the caller exceeded a limit."""


class InvalidRequestError(ApiError):
    """Any other status below 500. `errors` lists the invalid fields."""


class ServerError(ApiError):
    """Status 500 or above."""


BY_STATUS = {
    401: AuthenticationError,
    403: PermissionDeniedError,
    404: NotFoundError,
    409: ConflictError,
    429: RateLimitError,
}


def error_from(response: httpx.Response) -> ApiError:
    """Reads problem details (RFC 9457), an OAuth error (RFC 6749, section 5.2) or a proxy's error page."""
    status = response.status_code
    body: dict[str, Any] = {}
    with suppress(ValueError, TypeError):
        body = dict(response.json())
    code = body.get("code") or body.get("error")
    detail = body.get("detail") or body.get("error_description") or f"the server responded with status {status}"
    error_class = BY_STATUS.get(status, InvalidRequestError if status < 500 else ServerError)
    error = error_class(code if isinstance(code, str) else "unexpected_response", detail, status)
    error.errors = body.get("errors", [])
    error.retry_after = parse_retry_after(response.headers.get("retry-after", ""))
    return error


def parse_retry_after(value: str) -> float | None:
    try:
        return float(value) if value.isdecimal() else max(0, parsedate_to_datetime(value).timestamp() - time.time())
    except ValueError:
        return None
