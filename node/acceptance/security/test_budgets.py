"""What one request, address or member of staff can make a node hold or a tenant pay for."""

import select
import socket
from contextlib import ExitStack, suppress
from urllib.parse import urlsplit

from harness import until
from security.overload import (
    MIB,
    Attack,
    Victim,
    deep_values,
    frame,
    many_values,
    memory_bound_bytes,
    memory_bytes,
    open_socket,
)
from security.server import Server, Tenant


def test_callback_bodies_share_a_budget(server):
    """One address without credentials cannot make a node hold 100 MiB in callbacks, and small requests still work."""
    tenant, size, url = Tenant(server), 4 << 20, urlsplit(server.node.api_url)
    head = f"POST /v1/channels/ten_{'0' * 32}/none HTTP/1.1\r\nHost: localhost\r\nContent-Length: {size}\r\n\r\n"
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection((url.hostname, url.port), 20)) for _ in range(30)]
        for one in sockets:
            with suppress(OSError):
                one.sendall(head.encode() + b" " * (size - 1))
        # A refused request has a response or a reset to read. The deadline is shorter than that of a slow body.
        until("all but 32 MiB are refused", lambda: len(select.select(sockets, [], [], 0)[0]) >= 22, 30)
        assert tenant.start(tenant.visitor())


def test_parsed_json_has_a_budget(server):
    """A callback of 4 MiB that would need 600 MiB as objects is refused before it is parsed."""
    objects = b"[%s0]" % (b'{"a":0},' * 500_000)
    refused = server.call("POST", f"/v1/channels/ten_{'0' * 32}/none", body=objects)
    assert (refused.status, refused.json["code"]) == (413, "body_too_large")
    headers = {"Content-Type": "application/json"}
    for permitted in (many_values(100_000), deep_values(100_000)):
        assert (
            server.call("POST", "/v1/login/password", body=permitted, headers=headers).json["code"] == "unknown_field"
        )


def test_authenticated_sockets_share_a_budget(server):
    """Customers at one address cannot make a node hold 60 MiB in unfinished frames, and others can still chat."""
    tenant, unfinished = Tenant(server), frame(bytes(2 * MIB))[:-1]
    with ExitStack() as stack:
        tokens = [tenant.customer(f"c{n}") for n in range(30)]
        sockets = [stack.enter_context(open_socket(server.node.api_url, token, "127.0.0.77")) for token in tokens]
        for one in sockets:
            with suppress(OSError):
                one.sendall(unfinished)

        def is_closed(one):
            try:
                return not one.recv(MIB)
            except BlockingIOError:
                return False
            except OSError:
                return True

        for one in sockets:
            one.setblocking(False)
        # The deadline is shorter than the idle timeout.
        until("all but 32 MiB are closed", lambda: sum(map(is_closed, sockets)) >= 13, 30)
        assert tenant.start(tenant.visitor())


def test_memory_is_bounded_under_the_most_expensive_requests(sandbox):
    """Memory stays within its bound, and another tenant is served. `benches/isolation.py` measures the latency."""
    sandbox.tolerate_overload()
    server = Server(sandbox, "default")
    attack, victim = Attack(server), Victim(server)
    bound = memory_bytes(server.node, "VmRSS") + memory_bound_bytes(len(attack.attempts))
    with attack.running():
        victim.measure(seconds=30, per_second=4)
    assert memory_bytes(server.node, "VmHWM") <= bound
    outcomes = {outcome for _, outcome in attack.outcomes}
    assert 200 in outcomes, attack.outcomes
    assert outcomes.isdisjoint({403, 404, 500, "no Retry-After"}), attack.outcomes


def test_an_expression_has_a_memory_limit(server):
    """A rule test of 220 kB that would build 300 MB fails that rule, and says why."""
    tenant = Tenant(server)
    general = next(
        one["id"] for one in tenant.admin("GET", "/queues")["queues"] if one["settings"]["name"] == "general"
    )
    routed = {"queues": [general]}
    rule = {
        "name": "r",
        "when": "size(trusted.map(k, trusted.text + k)) > 0",
        "parts": [{"weight": 1, "classification": routed}],
    }
    policy = {"queues": {general: {"name": "general"}}, "rules": [rule], "fallback": routed}

    def attempt(trusted):
        return tenant.admin("POST", "/policy/try", {"channel": "web_chat", "trusted": trusted, "policy": policy})

    assert "exceeded its limit" not in attempt({"text": "x"}).require().text
    assert "exceeded its limit" in attempt({f"k{n}": 0 for n in range(1500)} | {"text": "x" * 200_000}).text


SMS_ACCOUNT = """
[[secret]]
name = "twilio"
value = "0123456789abcdef0123456789abcdef"
[[channel]]
name = "twilio"
channel = "sms"
[channel.driver]
name = "twilio"
secrets = { auth_token = "twilio" }
[channel.driver.options]
account_sid = "AC0123456789abcdef0123456789abcdef"
phone_number = "+12025550100"
country = "US"
api_url = "$WEB"
"""


def test_sms_destinations_are_limited(server):
    """An SMS account writes first to its own country, but not to another country's premium numbers."""
    tenant = Tenant(server, SMS_ACCOUNT)

    def write(number):
        body = {"channel": "sms", "to": {"address": number}, "message": {"text": "test"}}
        return server.call("POST", "/v1/conversations", tenant.ann, body).require()["id"]

    # The British regulator reserves these premium-rate numbers for fiction.
    premium = write("+449098790000")
    write("+12025550123")
    until("the domestic message is sent", lambda: any("2025550123" in one for one in server.web.received("/2010")))
    until("the agent sees why the other failed", lambda: "sending_limits" in tenant.transcript(premium))
    assert not [one for one in server.web.received("/2010") if "44909879" in one]
