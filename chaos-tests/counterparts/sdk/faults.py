"""Responses that a real node does not give on demand. A scripted server gives them to each of the three clients."""

import json
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from fixture import PYTHON, case, http_server, webhook_secret
from node import free_ports
from standardwebhooks import Webhook

CLIENTS = [("node", "dist/call.js"), (PYTHON, "call.py"), (PYTHON, "call_async.py")]
HANG_UP = None


def ok(**body):
    return 200, {}, json.dumps(body).encode()


def problem(status, code, retry_after=None):
    return (
        status,
        {"retry-after": retry_after} if retry_after else {},
        json.dumps({"code": code, "detail": "scripted"}).encode(),
    )


@dataclass
class Received:
    path: str
    key: str | None
    authorization: str | None
    at: float


def play(project, call, responses, expected):
    """Checks that `call` gives `expected` after exactly these responses. Returns the requests of each client.

    Every client is first given a node that refuses connections.
    """
    runs = []

    def respond(request, _body):
        runs[-1].append(
            Received(
                request.path, request.headers["idempotency-key"], request.headers["authorization"], time.monotonic()
            )
        )
        return responses[len(runs[-1]) - 1] if len(runs[-1]) <= len(responses) else problem(400, "unexpected_request")

    with http_server(respond) as url:
        for client in CLIENTS:
            runs.append([])
            result = json.loads(project.run(*client, call, f"http://127.0.0.1:{free_ports(1)[0]}", url))
            assert (result, len(runs[-1])) == (expected, len(responses)), (client, result, runs[-1])
    return runs


@case
def retries_keep_their_key(project):
    """A write is retried under one random key, and not before `Retry-After`."""
    busy = [problem(429, "overloaded", "1"), problem(409, "idempotency_key_in_use")]
    runs = play(
        project,
        "write",
        [*busy, (502, {}, b"<h1>Bad Gateway</h1>"), problem(504, "outcome_unknown"), ok(seq=1)],
        {"seq": 1},
    )
    for requests in runs:
        assert requests[0].path == "/v1/conversations/a%2Fb%3F/messages"
        assert requests[0].key and {request.key for request in requests} == {requests[0].key}
        assert requests[1].at - requests[0].at >= 0.99
    assert len({requests[0].key for requests in runs}) == len(CLIENTS)


@case
def unsafe_requests_are_not_repeated(project):
    """A write without a key is repeated only if it certainly was not processed."""
    play(project, "unsafe", [problem(503, "draining"), HANG_UP], ["NetworkError", "network"])
    play(project, "unsafe", [problem(504, "outcome_unknown")], ["ServerError", "outcome_unknown"])


@case
def final_errors(project):
    """Permanent errors and long delays reach the caller at once."""
    play(project, "write", [problem(409, "a_new_code")], ["ConflictError", "a_new_code"])
    play(project, "write", [problem(502, "llm_unavailable")], ["ServerError", "llm_unavailable"])
    play(
        project,
        "write",
        [problem(429, "outside_hours", "Fri, 01 Jan 2100 00:00:00 GMT")],
        ["RateLimitError", "outside_hours"],
    )
    play(project, "write", [(200, {}, b"<h1>Sign in</h1>")], ["ServerError", "unexpected_response"])
    play(project, "list", [ok(entries=[], incomplete=True)], ["ServerError", "list_incomplete"])


@case
def token_renewal(project):
    """A refused access token is replaced once, and the request keeps its key."""
    refusal = problem(401, "token_expired")
    responses = [ok(access_token="one"), refusal, ok(access_token="two"), refusal]
    for _, first, _, second in play(project, "oauth", responses, ["AuthenticationError", "token_expired"]):
        assert (first.authorization, second.authorization, second.key) == ("Bearer one", "Bearer two", first.key)


@case
def python_arguments(project):
    """Invalid arguments fail before any request, and a call's limits also apply to its token request."""
    with http_server(lambda *_: ok()) as url:
        project.run(PYTHON, "arguments.py", url)


@case
def typescript_arguments(project):
    """Invalid arguments are refused, and a call's limits and signal also apply to its token request."""
    project.run("node", "dist/arguments.js")


@case
def unknown_kinds(project):
    """Unknown entries and events arrive unchanged, also after an empty page and a lost response."""
    entry, event = {"content": {"kind": "hologram"}, "new_field": 1}, {"type": "hologram.projected", "data": [1]}
    play(project, "list", [ok(entries=[], next_after=0), ok(entries=[entry])], [entry])
    for first, _, retry in play(
        project, "stream", [ok(events=[], next="c7"), HANG_UP, ok(events=[event], next="c8")], event
    ):
        assert "after=latest" in first.path and "wait_s=0" in first.path and "after=c7" in retry.path


@case
def webhook_signatures(project):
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
