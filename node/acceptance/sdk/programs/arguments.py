"""Checks how the client treats its arguments. The given URL answers every request with an empty object."""

import asyncio
import json
import math
import sys
from typing import Any
from unittest import TestCase

import httpx
from kaiwa import AsyncKaiwa, ClientCredentials, Kaiwa, ServerError

url, raises = sys.argv[1], TestCase().assertRaisesRegex
oauth = ClientCredentials("id", "secret")
requests: list[httpx.Request] = []


def client(*statuses: int, **options: Any) -> Kaiwa:
    """Returns a client that gets these statuses. Any further request raises `IndexError`."""

    def respond(request: httpx.Request) -> httpx.Response:
        requests.append(request)
        return httpx.Response(statuses[len(requests) - 1], json={"access_token": "one", "events": [{"id": "c1"}]})

    requests.clear()
    return Kaiwa(url, tenant="ten_1", http_client=httpx.Client(transport=httpx.MockTransport(respond)), **options)


async def does_not_wait_for_other_retries() -> None:
    def respond(_request: httpx.Request) -> httpx.Response:
        started.set()
        return httpx.Response(503)

    started = asyncio.Event()
    kaiwa = AsyncKaiwa(url, oauth=oauth, http_client=httpx.AsyncClient(transport=httpx.MockTransport(respond)))
    patient = asyncio.create_task(kaiwa.me.retrieve(request_options={"retry_for": 300}))
    await started.wait()
    with raises(ServerError, "503"):
        await kaiwa.me.retrieve(request_options={"retry_for": 0})
    assert patient.cancel()


for statuses in ([503], [200, 401, 503]):
    with raises(ServerError, "503"):
        client(*statuses, oauth=oauth).me.retrieve(request_options={"retry_for": 0})
assert next(client(503, 200, 200, oauth=oauth, retry_for=0).stream_events(retry_for=300))["id"] == "c1"
asyncio.run(does_not_wait_for_other_retries())

for value in ("hidden\nvalue", "hidden-注文"):
    with raises(ValueError, "authorization") as refusal:
        client(api_key=value).me.retrieve()
    assert "hidden" not in repr(refusal.exception)
    with raises(ValueError, "idempotency-key"):
        client(oauth=oauth).conversations.create(request_options={"idempotency_key": value})
for scopes in ([], [""]):
    with raises(ValueError, "scopes"):
        ClientCredentials("id", "secret", scopes)
with raises(TypeError, "bytes"):
    client().upload_file("conv_1", "héllo", name="a.txt")  # type: ignore[arg-type]
with raises(TypeError, "retries"):
    client().me.retrieve(request_options={"retries": 0})  # type: ignore[arg-type]
with raises(ValueError, "JSON"):
    client().request("POST", "/v1/new", {"total": math.nan})
Kaiwa(url, timeout=math.inf).me.retrieve()

client(200).reports.summary.retrieve(from_="2026-01-01", to="2026-01-31")
assert requests[0].url.query == b"from=2026-01-01&to=2026-01-31"
client(200).voice_lines.calls.create("main", from_="100")
assert json.loads(requests[0].content) == {"from": "100"}
