"""Sends requests to a cluster, with authentication, retries and failover."""

import math
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import httpx

from .._concurrency import AsyncLock, AsyncTokenProvider, async_sleep
from .._errors import ApiError, AuthenticationError, NetworkError, ServerError, error_from
from .._requests import (
    ClientCredentials,
    Operation,
    Paging,
    Request,
    RequestOptions,
    access_token_request,
    check_header,
    segment,
)
from .._retries import NodePool, Retries, is_outage
from .._version import __version__

# A host that is down should not use up the time for retries.
CONNECT_TIMEOUT_S = 5.0


@dataclass(repr=False)
class Sender:
    """The state that all methods of a client share."""

    http: httpx.AsyncClient
    nodes: NodePool
    credential: str | ClientCredentials | AsyncTokenProvider | None
    tenant: str | None
    timeout: float
    retry_for: float
    _token: str | None = None
    _renewal: AsyncLock = field(default_factory=AsyncLock)

    async def call_json(self, operation: Operation, params: Mapping[str, Any], options: RequestOptions | None) -> Any:
        return parse(await self.call(operation, params, options or {}))

    async def call_binary(
        self, operation: Operation, params: Mapping[str, Any], options: RequestOptions | None
    ) -> bytes:
        response = await self.call(operation, params, options or {})
        return response.content

    async def call_list(
        self, paging: Paging, operation: Operation, params: Mapping[str, Any], options: RequestOptions | None
    ) -> AsyncIterator[Any]:
        while True:
            page = await self.call_json(operation, params, options)
            if page.get("incomplete"):
                raise ServerError(
                    "list_incomplete", "the search index is being rebuilt, so items are missing: try again later"
                )
            for item in page[paging.items]:
                yield item
            if page.get(paging.next) is None:
                return
            params = {**params, paging.cursor: page[paging.next]}

    async def call_sync(
        self, operation: Operation, params: Mapping[str, Any], options: RequestOptions | None
    ) -> AsyncIterator[Any]:
        while True:
            page = await self.call_json(operation, params, options)
            yield page
            if not page["has_more"]:
                return
            params = {**params, "after": page["next"]}

    async def call(self, operation: Operation, params: Mapping[str, Any], options: RequestOptions) -> httpx.Response:
        request = operation.encode(params, options)
        if "{tenant}" in request.path:
            self.tenant = self.tenant or parse(await self.send(Request("GET", "/v1/me", {}), options))["tenant"]
            request.path = request.path.replace("{tenant}", segment(self.tenant))
        return await self.send(request, options)

    async def send(self, request: Request, options: RequestOptions) -> httpx.Response:
        """Authenticates a request, and repeats it once with a new token if the current one is refused."""
        if self.credential is None or isinstance(self.credential, str):
            return await self._retry(request, self.credential, options)
        token = self._token or await self._renew(self.credential, options, refused=None)
        try:
            return await self._retry(request, token, options)
        except AuthenticationError:
            token = await self._renew(self.credential, options, refused=token)
        return await self._retry(request, token, options)

    async def _renew(
        self, source: ClientCredentials | AsyncTokenProvider, options: RequestOptions, refused: str | None
    ) -> str | None:
        if not isinstance(source, ClientCredentials):
            async with self._renewal:
                if self._token == refused:
                    self._token = await source()
                return self._token
        request = access_token_request(source)
        retries = Retries(request.is_repeatable, options.get("retry_for", self.retry_for))
        while True:
            try:
                # The lock covers one attempt, so that a call does not wait for the longer retries of another.
                async with self._renewal:
                    if self._token == refused:
                        response = await self._retry(request, None, {**options, "retry_for": 0})
                        self._token = parse(response)["access_token"]
                    return self._token
            except ApiError as error:
                if (delay := retries.delay_after(error)) is None:
                    raise
            await async_sleep(delay)

    async def _retry(self, request: Request, token: str | None, options: RequestOptions) -> httpx.Response:
        retries = Retries(request.is_repeatable, options.get("retry_for", self.retry_for))
        while True:
            node = self.nodes.current
            try:
                return await self._attempt(node, request, token, options.get("timeout", self.timeout))
            except ApiError as error:
                error.idempotency_key = request.headers.get("idempotency-key")
                if is_outage(error):
                    self.nodes.avoid(node)
                if (delay := retries.delay_after(error)) is None:
                    raise
            await async_sleep(delay)

    async def _attempt(self, node: str, request: Request, token: str | None, timeout: float) -> httpx.Response:
        headers = {"user-agent": f"kaiwa-python/{__version__}"}
        if token:
            headers["authorization"] = f"Bearer {token.strip()}"
            check_header("authorization", headers["authorization"])
        try:
            response = await self.http.request(
                request.method,
                node + request.path,
                headers=headers | request.headers,
                content=request.content,
                timeout=httpx.Timeout(
                    None if timeout == math.inf else timeout, connect=min(timeout, CONNECT_TIMEOUT_S)
                ),
            )
        except httpx.LocalProtocolError:
            # The original message can contain the credential.
            raise ValueError("a header or the credential contains an invalid character") from None
        except httpx.RequestError as error:
            raise NetworkError("network", f"no response from {node}: {error!r}") from error
        if not response.is_success:
            raise error_from(response)
        return response


def parse(response: httpx.Response) -> Any:
    try:
        return response.json() if response.content else None
    except ValueError:
        detail = "the response is not JSON: check that `url` points to kaiwa"
        raise ServerError("unexpected_response", detail, response.status_code) from None
