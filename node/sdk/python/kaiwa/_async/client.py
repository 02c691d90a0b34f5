"""The handwritten part of the client. The generated module `api` adds a method for each operation."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from typing import TYPE_CHECKING, Any, Self

import httpx

from .._concurrency import AsyncTokenProvider
from .._errors import ApiError, ServerError
from .._requests import ClientCredentials, Operation, Request, RequestOptions, segment
from .._retries import NodePool
from .sender import Sender

if TYPE_CHECKING:
    from ..types import Event

FEED = Operation("GET", "/v1/admin/tenants/{tenant}/feed")
# The duration of a long poll, below the idle timeout of common proxies.
POLL_S = 20
TUS = {"tus-resumable": "1.0.0"}
# A multiple of the server's part size, because the server discards an incomplete part.
CHUNK_BYTES = 512 * 1024
STALLS_MAX = 3


class Namespace:
    """A group of methods, such as `kaiwa.conversations`."""

    def __init__(self, sender: Sender) -> None:
        self._sender = sender


class BaseClient(Namespace):
    """The methods that do not correspond to a single operation."""

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        api_key: str | None = None,
        oauth: ClientCredentials | None = None,
        token: str | AsyncTokenProvider | None = None,
        tenant: str | None = None,
        timeout: float = 60,
        retry_for: float = 30,
        http_client: httpx.AsyncClient | None = None,
    ) -> None:
        """Creates a client with at most one of `api_key`, `oauth` and `token`.

        Args:
            url: The origin of a load balancer or a node, or the origins of several nodes to fail over between.
            api_key: An API key's secret (`kaiwa_…`), or an operator's admin key.
            oauth: The credentials with which the client requests and renews access tokens.
            token: A customer's or agent's token, or a function that returns one. It is called again when the token
                is refused.
            tenant: The tenant ID. It is needed only with an admin key or no credential.
            timeout: How long one attempt waits for the server, in seconds.
            retry_for: How long to retry after the first failure, in seconds. 0 disables retries.
            http_client: A client with your own proxy or TLS settings. You must close it yourself.
        """
        if sum(map(bool, (api_key, oauth, token))) > 1:
            raise ValueError("pass only one of api_key, oauth and token")
        self._owns_http = http_client is None
        http = http_client or httpx.AsyncClient()
        super().__init__(Sender(http, NodePool(url), api_key or oauth or token, tenant, timeout, retry_for))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the client's connections."""
        if self._owns_http:
            await self._sender.http.aclose()

    async def stream_events(
        self, *, after: str | None = None, types: Sequence[str] = (), retry_for: float = 300
    ) -> AsyncIterator[Event]:
        """Yields the tenant's events in order as they happen, without gaps or duplicates, also if a node fails.

        Args:
            after: The `id` of the last event that you processed, or `latest`. Defaults to the start of the retained
                events.
            types: Event types, or prefixes such as `conversation`. Defaults to all.
            retry_for: How long an outage may last, in seconds.

        Raises:
            ApiError: The credential lacks `events:read`, the outage lasted too long, or the events that follow
                `after` are no longer retained (`cursor_expired`).
        """
        # The first request does not wait. Retrying a long poll for `latest` would skip the events in between.
        params = {"after": after, "types": types if isinstance(types, str) else ",".join(types), "wait_s": 0}
        while True:
            page = await self._sender.call_json(FEED, params, {"timeout": POLL_S + 10, "retry_for": retry_for})
            for event in page["events"]:
                yield event
            params.update(after=page["next"], wait_s=POLL_S)

    async def upload_file(
        self,
        conversation: str,
        content: bytes,
        *,
        name: str,
        private: bool = False,
        staged: bool = False,
        on_progress: Callable[[float], object] | None = None,
    ) -> str:
        """Posts a file to a conversation and returns the file's ID. If a node fails, the upload continues on another.

        Args:
            private: Whether only staff can see the file.
            staged: Stores the file without posting it, so that an email can include it.
            on_progress: Called with the stored fraction of the file, from 0 to 1.

        Raises:
            ApiError: The file was refused, or the cluster stayed unavailable.
            TypeError: `content` is a string.
        """
        if isinstance(content, str):
            raise TypeError("content must be bytes: encode the string first")
        create = Operation("POST", f"/v1/conversations/{segment(conversation)}/files", accepts_key=True)
        params = {"name": name, "private": private, "staged": staged}
        created = await self._sender.call(create, params, {"headers": {**TUS, "upload-length": str(len(content))}})
        path = created.headers["location"]
        offset = stalls = 0
        while stalls <= STALLS_MAX:
            stored = await self._append(path, offset, content[offset : offset + CHUNK_BYTES])
            if on_progress:
                on_progress(stored / len(content) if content else 1)
            if stored == len(content):
                return path.rpartition("/")[2]
            if stored <= offset:
                stalls += 1
            offset = stored
        raise ServerError("body_unreadable", f"the upload makes no progress after {offset} bytes")

    async def _append(self, path: str, offset: int, chunk: bytes) -> int:
        """Sends a chunk of an upload (tus 1.0), and returns how many bytes the server has."""
        headers = {**TUS, "upload-offset": str(offset), "content-type": "application/offset+octet-stream"}
        try:
            response = await self._sender.send(Request("PATCH", path, headers, chunk), {})
        except ApiError as error:
            if error.code not in ("wrong_offset", "unknown_file"):
                raise
            # An attempt whose response was lost has advanced or finished the upload.
            response = await self._sender.send(Request("HEAD", path, TUS), {})
        return int(response.headers["upload-offset"])

    async def download_file(self, file: str, *, request_options: RequestOptions | None = None) -> bytes:
        """Returns the contents of a file. Raises `NotFoundError` if the caller cannot see it."""
        link = await self.request("GET", f"/v1/files/{segment(file)}/link", request_options=request_options)
        return await self._sender.call_binary(Operation("GET", link["url"]), {}, request_options)

    async def request(
        self, method: str, path: str, body: Any = None, *, request_options: RequestOptions | None = None
    ) -> Any:
        """Calls an operation that is newer than this package. A write is retried only with an `idempotency_key`."""
        accepts_key = "idempotency_key" in (request_options or {})
        operation = Operation(method.upper(), path, accepts_key, None if body is None else "application/json", body)
        return await self._sender.call_json(operation, {}, request_options)
