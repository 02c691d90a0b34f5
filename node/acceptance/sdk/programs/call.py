"""Makes the named call to the given URLs, and prints its result or error."""

import json
import sys

from kaiwa import ApiError, ClientCredentials, Kaiwa


def call(name: str, *urls: str) -> object:
    oauth = ClientCredentials("id", "secret") if name == "oauth" else None
    with Kaiwa(urls, oauth=oauth, tenant="ten_1") as kaiwa:
        if name == "unsafe":
            kaiwa.password_reset.create(email="ann@example.com")
            return None
        if name == "stream":
            return next(kaiwa.stream_events(after="latest"))
        if name == "list":
            return list(kaiwa.conversations.entries.list_all("conv_1"))
        return kaiwa.conversations.messages.create("a/b?", body={"text": "Hello"})


try:
    print(json.dumps(call(*sys.argv[1:])))
except ApiError as error:
    print(json.dumps([type(error).__name__, error.code]))
