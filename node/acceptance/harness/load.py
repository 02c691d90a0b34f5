"""Many tenants on a three-node cluster, with customers whose messages are timed and verified."""

import random
import secrets
import threading
import time
from collections import Counter

from harness.cluster import Cluster
from harness.http import Connection

TENANT = """
[tenant]
name = "{name}"
[[queue]]
name = "support"
[[agent]]
name = "aiko"
queues = ["support"]
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
[fallback]
queues = ["support"]
[[key]]
kid = "check"
algorithm = "HS256"
secret = "{secret}"
"""
SECRET = secrets.token_hex(32)
# A transcript must fit in one page.
MESSAGES_PER_CONVERSATION = 400
RETRY_FOR_S = 90


def start_cluster(sandbox, shards):
    """Returns an initialized cluster without tenants, whose rate limits allow any load."""
    sandbox.tolerate_overload()
    sandbox.lift_rate_limits()
    return Cluster(sandbox).start().init("--shards", shards)


def plan(node):
    """Returns the tenant balancer's plan, with the tenants by name."""
    found = node.ask("GET", "/v1/admin/cluster/balance/tenants")
    return found | {"tenants": {tenant["name"]: tenant for tenant in found["tenants"]}}


def create_tenant(node, name, customers=1):
    """Creates a tenant and returns the tokens of its customers."""
    file, tenant = node.folder / f"{name}.toml", f"ten_{secrets.randbits(120):032x}"
    file.write_text(TENANT.format(name=name, secret=SECRET))
    node.run("tenant", "load", file, "--tenant", tenant)
    node.environment["TENANT_SECRET"] = SECRET
    signed = [
        "--tenant",
        tenant,
        "--role",
        "customer",
        "--kid",
        "check",
        "--secret-env",
        "TENANT_SECRET",
        "--ttl",
        "12h",
    ]
    return [node.run("token", "issue", *signed, "--sub", f"customer-{number}").strip() for number in range(customers)]


class Customer(threading.Thread):
    """Sends `rate` messages per second, or as many as possible if it is None.

    Ignores `Retry-After`, as a bad client would. `acks` holds (time, latency) in seconds. Latency counts from when a
    message was due, so a stall is not hidden.
    """

    def __init__(self, nodes, token, rate=None):
        super().__init__(daemon=True)
        self.nodes, self.token, self.rate = list(nodes), token, rate
        self.acks, self.errors, self.sent = [], Counter(), {}
        self.stopping, self.failure, self.connection = threading.Event(), None, None
        self.instance, self.requests = secrets.randbits(40), 0
        self.start()

    def call(self, method, path, body=None):
        self.requests += 1
        headers = {"Idempotency-Key": f"{self.instance}-{self.requests}"}
        deadline = time.monotonic() + RETRY_FOR_S
        while time.monotonic() < deadline:
            self.connection = self.connection or Connection(random.choice(self.nodes).api_url, timeout_s=20)
            try:
                response = self.connection.request(method, path, self.token, body, headers)
            except OSError:
                self.connection = None
            else:
                if response.ok:
                    return response.json
                assert response.status in (429, 503, 504), f"{method} {path}: {response}"
                assert response.status != 429 or response.headers["Retry-After"], response
                self.errors[response.json["code"]] += 1
            time.sleep(0.05)
        raise RuntimeError(f"{method} {path} kept failing: {self.errors}")

    def run(self):
        try:
            while not self.stopping.is_set():
                self.converse()
        except Exception as error:
            self.failure = error

    def converse(self):
        started = self.call("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "0"}})
        path = f"/v1/conversations/{started['receipt']['conversation']}"
        self.sent[path], due = 1, time.monotonic()
        while self.sent[path] < MESSAGES_PER_CONVERSATION:
            due = due + random.uniform(0.5, 1.5) / self.rate if self.rate else time.monotonic()
            if self.stopping.wait(due - time.monotonic()):
                return
            self.call("POST", f"{path}/messages", {"body": {"text": str(self.sent[path])}})
            self.sent[path] += 1
            self.acks.append((time.monotonic(), time.monotonic() - due))
        self.call("POST", f"{path}/close", {})


def stop_and_verify(customers):
    """Checks that every acknowledged message is stored once and in order, and returns a summary."""
    for customer in customers:
        customer.stopping.set()
    for customer in customers:
        customer.join()
        if customer.failure:
            raise customer.failure
        for path, count in customer.sent.items():
            entries = [entry["content"] for entry in customer.call("GET", f"{path}/entries?limit=500")["entries"]]
            assert [one["body"]["text"] for one in entries if one["kind"] == "message"] == [
                str(number) for number in range(count)
            ], path
    total, errors = sum(sum(one.sent.values()) for one in customers), sum((one.errors for one in customers), Counter())
    return f"{total} messages were stored once and in order; retried errors: {dict(errors)}"
