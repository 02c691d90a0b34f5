"""Describes and encodes requests."""

import json
import keyword
import re
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypedDict
from urllib.parse import quote

import httpx


class RequestOptions(TypedDict, total=False):
    """The settings of one call."""

    idempotency_key: str
    """Replaces the random key, so that the request is also applied only once if your program restarts."""
    headers: Mapping[str, str]
    """Additional headers, such as `If-Match`."""
    timeout: float
    """How long one attempt waits for the server, in seconds."""
    retry_for: float
    """How long to retry after the first failure, in seconds."""


@dataclass(frozen=True)
class ClientCredentials:
    """OAuth client credentials: an API key's ID and secret. `scopes` defaults to all permissions of the key."""

    client_id: str
    client_secret: str = field(repr=False)
    scopes: Sequence[str] | None = None

    def __post_init__(self) -> None:
        # OAuth treats an empty scope as an omitted one, which grants everything.
        if self.scopes is not None and not any(scope.strip() for scope in self.scopes):
            raise ValueError("scopes must not be empty: omit it to get all permissions of the key")


@dataclass
class Request:
    """An encoded request. It is repeatable if sending it twice has the same effect as sending it once."""

    method: str
    path: str
    headers: dict[str, str] = field(repr=False)
    content: bytes | None = field(default=None, repr=False)
    is_repeatable: bool = True


class Paging(NamedTuple):
    """The names of a list's cursor parameter, and of the page's fields with the items and the next cursor."""

    cursor: str
    items: str
    next: str


@dataclass(frozen=True)
class Operation:
    """An operation of the REST API, as the generated methods describe it."""

    method: str
    path: str
    """The path, in which only `{tenant}` is not filled in yet."""
    accepts_key: bool = False
    """Whether the operation supports `Idempotency-Key`."""
    media_type: str | None = None
    body: Any = None
    """If there is a `media_type`, the body defaults to the parameters that are not in `query`."""
    query: Sequence[str] = ()

    def encode(self, params: Mapping[str, Any], options: RequestOptions) -> Request:
        is_repeatable = self.accepts_key or self.method == "GET"
        if unknown := options.keys() - RequestOptions.__optional_keys__:
            raise TypeError(f"unknown request options: {', '.join(sorted(unknown))}")
        if not self.path.startswith("/"):
            raise ValueError("the path must start with a slash")
        if "idempotency_key" in options and not is_repeatable:
            raise ValueError("this operation does not support idempotency keys")

        headers = {name.lower(): value for name, value in options.get("headers", {}).items()}
        if self.accepts_key:
            headers.setdefault("idempotency-key", options.get("idempotency_key", str(uuid.uuid4())))
        for name, value in headers.items():
            check_header(name, value)
        params = {api_name(name): value for name, value in params.items()}
        content = self.body
        if self.media_type:
            headers.setdefault("content-type", self.media_type)
            if content is None:
                content = {name: value for name, value in params.items() if name not in self.query}
                params = {name: value for name, value in params.items() if name in self.query}
            if self.media_type.endswith(("/json", "+json")):
                content = json.dumps(content, ensure_ascii=False, allow_nan=False).encode()
        query = httpx.QueryParams({name: value for name, value in params.items() if value is not None})
        return Request(self.method, f"{self.path}?{query}" if query else self.path, headers, content, is_repeatable)


def api_name(argument: str) -> str:
    """Returns the API's name for a keyword argument, such as `from` for `from_`."""
    name = argument.removesuffix("_")
    return name if keyword.iskeyword(name) else argument


def check_header(name: str, value: str) -> None:
    """Raises `ValueError` for an invalid value. The message omits the value, because it can be a secret."""
    if re.search(r"[^\t -~]", value):
        raise ValueError(f"the {name} header must contain only printable ASCII characters")


def access_token_request(oauth: ClientCredentials) -> Request:
    form = {"grant_type": "client_credentials", "client_id": oauth.client_id, "client_secret": oauth.client_secret}
    if oauth.scopes is not None:
        form["scope"] = " ".join(oauth.scopes)
    headers = {"content-type": "application/x-www-form-urlencoded"}
    return Request("POST", "/oauth/token", headers, str(httpx.QueryParams(form)).encode())


def segment(value: str | int) -> str:
    """Encodes a path parameter. Raises `ValueError` for a value that would select another route."""
    if value in (None, "", ".", ".."):
        raise ValueError(f"{value!r} is not a valid ID or name")
    return quote(str(value), safe="")
