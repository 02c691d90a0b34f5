"""Many tenants on a three-node cluster, with customers whose messages are timed and verified."""

import argparse
import http.client
import json
import random
import secrets
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from cluster import Cluster, tolerate_overload
from node import ROOT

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


def argument_parser(description):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    return parser


@contextmanager
def running(kaiwa, shards):
    """Yields an initialized cluster without tenants. Prints the end of its log if the body fails."""
    tolerate_overload()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(kaiwa, Path(folder))
        try:
            for node in cluster.nodes:
                node.environment["KAIWA_LIMITS__RATE_PER_PRINCIPAL"] = node.environment["KAIWA_LIMITS__BURST_PER_PRINCIPAL"] = "100000"
                cluster.start(node)
            cluster.nodes[0].run("cluster", "init", "--shards", str(shards), *peers(cluster.nodes))
            yield cluster
        except Exception:
            lines = (cluster.folder / "nodes.log").read_text().splitlines()
            print(*[line for line in lines if "cluster::transport" not in line][-30:], sep="\n", file=sys.stderr)
            raise
        finally:
            for process in cluster.processes.values():
                process.kill()
                process.wait()


def peers(nodes):
    return [word for node in nodes for word in ("--node", f"{node.number}=127.0.0.1:{node.cluster}")]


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
    signed = ["--tenant", tenant, "--role", "customer", "--kid", "check", "--secret-env", "TENANT_SECRET", "--ttl", "12h"]
    return [node.run("token", "issue", *signed, "--sub", f"customer-{number}").strip() for number in range(customers)]


class Customer(threading.Thread):
    """Sends `rate` messages per second, or as many as possible if it is None. Ignores `Retry-After`, as a bad client would.

    `acks` holds (time, latency) in seconds. Latency counts from when a message was due, so a stall is not hidden.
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
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json", "Idempotency-Key": f"{self.instance}-{self.requests}"}
        deadline = time.monotonic() + RETRY_FOR_S
        while time.monotonic() < deadline:
            self.connection = self.connection or http.client.HTTPConnection("127.0.0.1", random.choice(self.nodes).api, timeout=20)
            try:
                self.connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
                response = self.connection.getresponse()
                answer = json.load(response)
            except (OSError, http.client.HTTPException):
                self.connection = None
            else:
                if response.status < 300:
                    return answer
                assert response.status in (429, 503, 504), f"{method} {path}: {answer}"
                assert response.status != 429 or response.getheader("Retry-After"), answer
                self.errors[answer["code"]] += 1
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
            assert [one["body"]["text"] for one in entries if one["kind"] == "message"] == [str(number) for number in range(count)], path
    total, errors = sum(sum(one.sent.values()) for one in customers), sum((one.errors for one in customers), Counter())
    return f"{total} messages were stored once and in order; retried errors: {dict(errors)}"
