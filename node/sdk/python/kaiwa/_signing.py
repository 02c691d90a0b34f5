"""Verifies webhook signatures, and signs tokens for your users."""

from __future__ import annotations

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Literal, Protocol, cast

if TYPE_CHECKING:
    from .types import Attribute, BotRequest, Event

# How far a request's timestamp may differ from this machine's clock. It limits replay attacks.
TOLERANCE_S = 300


class SignatureError(Exception):
    """A request that kaiwa did not sign with your secret, or that is too old. Respond with status 401."""


class Headers(Protocol):
    """A dictionary, or the request headers of a web framework."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def verify_webhook(body: bytes | str, headers: Headers, secret: str) -> list[Event]:
    """Verifies a webhook request (https://www.standardwebhooks.com) and returns its events: one, or several in a batch.

    `body` must be exactly as it was received, and `secret` starts with `whsec_`.

    Raises:
        SignatureError: The signature is missing or wrong, or more than five minutes old.
        ValueError: The secret is malformed.
    """
    payload = verify(body, headers, secret)
    return payload if isinstance(payload, list) else [payload]


def verify_bot_request(body: bytes | str, headers: Headers, secret: str) -> BotRequest:
    """Like `verify_webhook`, for the request that a webhook bot receives."""
    return cast("BotRequest", verify(body, headers, secret))


def verify(body: bytes | str, headers: Headers, secret: str) -> Any:
    if not re.match("whsec_.{32,}", secret):
        raise ValueError("the secret must be whsec_ and at least 24 bytes in Base64")
    if not isinstance(body, bytes | bytearray | str):
        raise TypeError("pass the raw body, not parsed JSON")
    timestamp = header(headers, "webhook-timestamp")
    if not timestamp.isdigit() or abs(time.time() - float(timestamp)) > TOLERANCE_S:
        raise SignatureError("the timestamp is not within five minutes of the current time")
    key = base64.b64decode(secret.removeprefix("whsec_"))
    signed = b".".join([header(headers, "webhook-id"), timestamp, body.encode() if isinstance(body, str) else body])
    expected = b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))
    # There are two signatures while the secret is being rotated.
    if not any(hmac.compare_digest(expected, given) for given in header(headers, "webhook-signature").split()):
        raise SignatureError("no signature matches: check the secret, and pass the body exactly as it was received")
    return json.loads(body)


def header(headers: Headers, name: str) -> bytes:
    for key, value in headers.items():
        if key.lower() == name:
            return value.encode(errors="replace")
    raise SignatureError(f"the {name} header is missing")


def sign_token(
    *,
    tenant: str,
    key_id: str,
    secret: str,
    subject: str,
    role: Literal["customer", "agent", "supervisor"] = "customer",
    attributes: Mapping[str, Attribute] | None = None,
    origin: str | None = None,
    ttl_seconds: int = 3600,
    audience: str = "kaiwa",
) -> str:
    """Returns a JWT with which one of your users authenticates to kaiwa.

    Args:
        tenant: The tenant ID (`ten_…`).
        key_id: The ID (`kid`) of one of the tenant's HS256 signing keys.
        secret: The secret of that key. Never send it to a browser.
        subject: Your own ID for the customer, or the agent's name.
        attributes: Verified data for routing rules and agents.
        origin: The origin of the web page that uses the token. It is needed unless it is in `auth.allowed_origins`.
        audience: The node setting `auth.audience`.
    """
    now = int(time.time())
    claims = {"tenant": tenant, "role": role, "sub": subject, "aud": audience, "iat": now, "exp": now + ttl_seconds}
    if attributes:
        claims["attributes"] = dict(attributes)
    if origin:
        claims["origin"] = origin
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "HS256", "kid": key_id}, claims))
    return f"{signed}.{base64url(hmac.digest(secret.encode(), signed.encode(), 'sha256'))}"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
