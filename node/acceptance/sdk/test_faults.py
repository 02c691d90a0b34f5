"""Responses that a real node does not give on demand. A scripted server gives them to each of the three clients."""

import json
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
from standardwebhooks import Webhook

from harness import FakeServer, Reply
from sdk.project import PYTHON, webhook_secret

CLIENTS = [("node", "dist/call.js"), (PYTHON, "call.py"), (PYTHON, "call_async.py")]
HANG_UP = None


def ok(**body):
    return Reply(200, body)


def problem(status, code, retry_after=None):
    return Reply(status, {"code": code, "detail": "scripted"}, {"retry-after": retry_after} if retry_after else {})


@dataclass
class Received:
    path: str
    key: str | None
    authorization: str | None
    at: float


@pytest.fixture
def play(sandbox, project):
    """A function that checks that `call` gives `expected` after exactly these `responses`.

    It returns the requests of each client. Every client is first given a node that refuses connections.
    """
    (closed_port,) = sandbox.free_ports(1)

    def play(call, responses, expected):
        runs = []

        def respond(request):
            headers, received = request.headers, runs[-1]
            received.append(
                Received(request.target, headers["idempotency-key"], headers["authorization"], time.monotonic())
            )
            if len(received) > len(responses):
                return problem(400, "unexpected_request")
            if (reply := responses[len(received) - 1]) is HANG_UP:
                raise ConnectionError
            return reply

        url = FakeServer(sandbox, respond).url
        for client in CLIENTS:
            runs.append([])
            result = json.loads(project.run(*client, call, f"http://127.0.0.1:{closed_port}", url))
            assert (result, len(runs[-1])) == (expected, len(responses)), (client, runs[-1])
        return runs

    return play


def test_retries_keep_their_key(play):
    """A write is retried under one random key, and not before `Retry-After`."""
    busy = [problem(429, "overloaded", "1"), problem(409, "idempotency_key_in_use")]
    runs = play(
        "write",
        [*busy, Reply(502, b"<h1>Bad Gateway</h1>"), problem(504, "outcome_unknown"), ok(seq=1)],
        {"seq": 1},
    )
    for requests in runs:
        assert requests[0].path == "/v1/conversations/a%2Fb%3F/messages"
        assert requests[0].key and {request.key for request in requests} == {requests[0].key}
        assert requests[1].at - requests[0].at >= 0.99
    assert len({requests[0].key for requests in runs}) == len(CLIENTS)


def test_unsafe_requests_are_not_repeated(play):
    """A write without a key is repeated only if it certainly was not processed."""
    play("unsafe", [problem(503, "draining"), HANG_UP], ["NetworkError", "network"])
    play("unsafe", [problem(504, "outcome_unknown")], ["ServerError", "outcome_unknown"])


def test_final_errors(play):
    """Permanent errors and long delays reach the caller at once."""
    play("write", [problem(409, "a_new_code")], ["ConflictError", "a_new_code"])
    play("write", [problem(502, "llm_unavailable")], ["ServerError", "llm_unavailable"])
    play(
        "write",
        [problem(429, "outside_hours", "Fri, 01 Jan 2100 00:00:00 GMT")],
        ["RateLimitError", "outside_hours"],
    )
    play("write", [Reply(200, b"<h1>Sign in</h1>")], ["ServerError", "unexpected_response"])
    play("list", [ok(entries=[], incomplete=True)], ["ServerError", "list_incomplete"])


def test_token_renewal(play):
    """A refused access token is replaced once, and the request keeps its key."""
    refusal = problem(401, "token_expired")
    responses = [ok(access_token="one"), refusal, ok(access_token="two"), refusal]
    for _, first, _, second in play("oauth", responses, ["AuthenticationError", "token_expired"]):
        assert (first.authorization, second.authorization, second.key) == ("Bearer one", "Bearer two", first.key)


def test_python_arguments(sandbox, project):
    """Invalid arguments fail before any request, and a call's limits also apply to its token request."""
    project.run(PYTHON, "arguments.py", FakeServer(sandbox, lambda _: ok()).url)


def test_typescript_arguments(project):
    """Invalid arguments are refused, and a call's limits and signal also apply to its token request."""
    project.run("node", "dist/arguments.js")


def test_unknown_kinds(play):
    """Unknown entries and events arrive unchanged, also after an empty page and a lost response."""
    entry, event = {"content": {"kind": "hologram"}, "new_field": 1}, {"type": "hologram.projected", "data": [1]}
    play("list", [ok(entries=[], next_after=0), ok(entries=[entry])], [entry])
    for first, _, retry in play("stream", [ok(events=[], next="c7"), HANG_UP, ok(events=[event], next="c8")], event):
        assert "after=latest" in first.path and "wait_s=0" in first.path and "after=c7" in retry.path


def test_webhook_signatures(project):
    """Requests that the Standard Webhooks reference library signs are accepted, unless they are altered or old."""
    secret, other, event = webhook_secret(), webhook_secret(), {"type": "hologram.projected", "data": "会話"}

    def signed(payload=event, keys=(secret,), minutes=0, changed=None):
        body, at = json.dumps(payload, ensure_ascii=False), datetime.now(UTC) + timedelta(minutes=minutes)
        signatures = " ".join(Webhook(key).sign("id", at, body) for key in keys)
        headers = {"Webhook-Id": "id", "Webhook-Timestamp": str(int(at.timestamp())), "Webhook-Signature": signatures}
        return {"body": body, "headers": headers | (changed or {})}

    accepted = [signed(), signed([event]), signed(keys=(other, secret))]
    refused = [
        signed(keys=[other]),
        signed(minutes=-6),
        signed(minutes=10),
        signed() | {"body": "{}"},
        signed() | {"headers": {}},
    ]
    refused += [signed(changed={name: "v1,é"}) for name in signed()["headers"]]
    for program in (("node", "dist/verify.js"), (PYTHON, "verify.py")):
        results = json.loads(project.run(*program, secret, json.dumps(accepted + refused)))
        assert results == [[event]] * len(accepted) + [None] * len(refused), (program, results)
