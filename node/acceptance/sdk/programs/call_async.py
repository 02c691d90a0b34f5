"""Like `call.py`, with the asynchronous client."""

import asyncio
import json
import sys

from kaiwa import ApiError, AsyncKaiwa, ClientCredentials


async def call(name: str, *urls: str) -> object:
    oauth = ClientCredentials("id", "secret") if name == "oauth" else None
    async with AsyncKaiwa(urls, oauth=oauth, tenant="ten_1") as kaiwa:
        if name == "unsafe":
            await kaiwa.password_reset.create(email="ann@example.com")
            return None
        if name == "stream":
            return await anext(kaiwa.stream_events(after="latest"))
        if name == "list":
            return [entry async for entry in kaiwa.conversations.entries.list_all("conv_1")]
        return await kaiwa.conversations.messages.create("a/b?", body={"text": "Hello"})


try:
    print(json.dumps(asyncio.run(call(*sys.argv[1:]))))
except ApiError as error:
    print(json.dumps([type(error).__name__, error.code]))
