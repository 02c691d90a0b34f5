"""The primitives that differ between the asynchronous client and the synchronous one that is derived from it."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable

AsyncLock = asyncio.Lock
SyncLock = threading.Lock

AsyncTokenProvider = Callable[[], Awaitable[str]]
SyncTokenProvider = Callable[[], str]

async_sleep = asyncio.sleep
sync_sleep = time.sleep
