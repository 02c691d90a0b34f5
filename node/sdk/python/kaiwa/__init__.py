"""The Python SDK for kaiwa. Start with `Kaiwa` or `AsyncKaiwa`. The API's objects are described in `kaiwa.types`."""

from ._async.api import AsyncKaiwa
from ._errors import (
    ApiError,
    AuthenticationError,
    ConflictError,
    InvalidRequestError,
    NetworkError,
    NotFoundError,
    PermissionDeniedError,
    RateLimitError,
    ServerError,
)
from ._requests import ClientCredentials, RequestOptions
from ._signing import SignatureError, sign_token, verify_bot_request, verify_webhook
from ._sync.api import Kaiwa
from ._version import __version__

__all__ = [
    "ApiError",
    "AsyncKaiwa",
    "AuthenticationError",
    "ClientCredentials",
    "ConflictError",
    "InvalidRequestError",
    "Kaiwa",
    "NetworkError",
    "NotFoundError",
    "PermissionDeniedError",
    "RateLimitError",
    "RequestOptions",
    "ServerError",
    "SignatureError",
    "__version__",
    "sign_token",
    "verify_bot_request",
    "verify_webhook",
]
