"""Decides whether, when and where a failed request is repeated."""

import random
import re
import time
from collections.abc import Sequence

import httpx

from ._errors import ApiError

# The codes with which a node refuses a request before processing it.
NOT_PROCESSED = ("draining", "not_ready", "rate_limited")
NOT_CONNECTED = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)
BACKOFF_FIRST_S = 0.05
BACKOFF_MAX_S = 3.0


class NodePool:
    """The origins of a cluster's nodes, and the one to use next."""

    def __init__(self, url: str | Sequence[str]) -> None:
        self._nodes = list(dict.fromkeys(node.rstrip("/") for node in ([url] if isinstance(url, str) else url)))
        if not self._nodes or not all(re.fullmatch("https?://[^/]+", node) for node in self._nodes):
            raise ValueError(f"url must be an origin such as https://chat.example.com, but is {url!r}")
        self.current = self._nodes[0]

    def avoid(self, node: str) -> None:
        """Moves on from `node`. Concurrent failures of one node advance the pool only once."""
        if self.current == node:
            self.current = self._nodes[(self._nodes.index(node) + 1) % len(self._nodes)]


class Retries:
    """The retry schedule of one request: `Retry-After` plus exponential backoff with full jitter."""

    def __init__(self, is_repeatable: bool, duration: float) -> None:
        self._can_retry = is_temporary if is_repeatable else was_not_processed
        self._duration = duration
        self._deadline: float | None = None
        self._backoff = BACKOFF_FIRST_S

    def delay_after(self, error: ApiError) -> float | None:
        """Returns the seconds until the next attempt, or `None` to give up."""
        if self._deadline is None:
            self._deadline = time.monotonic() + self._duration
        delay = (error.retry_after or 0) + random.uniform(0, self._backoff)
        self._backoff = min(2 * self._backoff, BACKOFF_MAX_S)
        return delay if self._can_retry(error) and time.monotonic() + delay < self._deadline else None


def is_outage(error: ApiError) -> bool:
    """Returns whether another node may do better. A 502 from kaiwa itself is about a third party, such as an LLM."""
    if error.status == 502:
        return error.code in ("unexpected_response", "node_unreachable")
    return error.status in (None, 503, 504)


def is_temporary(error: ApiError) -> bool:
    return is_outage(error) or error.status == 429 or error.code == "idempotency_key_in_use"


def was_not_processed(error: ApiError) -> bool:
    return error.code in NOT_PROCESSED or isinstance(error.__cause__, NOT_CONNECTED)
