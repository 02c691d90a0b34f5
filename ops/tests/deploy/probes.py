"""Observes a deployed cluster from outside: its status, and a customer's conversation."""

import json
import re
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from harness import SHOP, request, until

# Fewer shards and longer timeouts, for debug builds on a busy machine.
CLUSTER_SETTINGS = {"shard_count": 1, "heartbeat_ms": 300, "election_min_ms": 1500, "election_max_ms": 3000}
# The interval of conditions that run a command.
POLL_S = 0.2


def refused(reason):
    """Returns a context in which a command or a request must fail with `reason` in its output."""
    return pytest.raises(RuntimeError, match=re.escape(reason))


def tenant_id(output):
    return re.search("ten_[0-9a-f]+", output)[0]


def cluster_status(container):
    return json.loads(container.exec("kaiwa", "cluster", "status", "--json"))[0]


def wait_for_voters(container, count):
    """Waits until the cluster has `count` reachable members that vote in every shard, and returns its status."""

    def settled():
        status = cluster_status(container)
        sizes = {len(status["nodes"]), len(status["versions"]), *(len(shard["voters"]) for shard in status["shards"])}
        return sizes == {count} and status

    return until(f"{count} voters", settled, 120, POLL_S)


class Chat:
    """A customer's conversation. Its token is valid only while the cluster can decrypt the tenant's signing key."""

    def __init__(self, container, host, url):
        """Requests name the public `host`, and go to the address that the function `url` returns."""
        self.host, self.url, self.sent = host, url, ["first"]
        kaiwa = ["env", f"SECRET={uuid.uuid4()}", "kaiwa"]
        shop = SHOP.format(agent="aiko", channels="web_chat = { concurrent_max = 1 }")
        container.exec("tee", "/tmp/shop.toml", input=shop)
        tenant = tenant_id(container.exec(*kaiwa, "tenant", "load", "/tmp/shop.toml"))
        claims = [f"--tenant={tenant}", "--role=customer", "--sub=paula", "--ttl=12h"]
        self.token = container.exec(*kaiwa, "token", "issue", *claims, "--kid=check", "--secret-env=SECRET").strip()
        started = self.call("/v1/conversations", {"channel": "web_chat", "message": {"text": "first"}})
        self.path = f"/v1/conversations/{started['receipt']['conversation']}"

    def call(self, path, body=None):
        headers = {"Host": self.host, "Idempotency-Key": str(uuid.uuid4())}

        def attempt():
            with suppress(OSError):
                response = request(
                    "POST" if body else "GET", self.url() + path, self.token, body, headers, timeout_s=10
                )
                assert response.ok or response.status in (502, 503, 504), f"{path}: {response}"
                return response.ok and response

        return until(f"a response to {path}", attempt)

    def send(self):
        # Recorded first, so that `verify` also notices a failure in another thread.
        self.sent.append(f"message {len(self.sent)}")
        self.call(f"{self.path}/messages", {"body": {"text": self.sent[-1]}})

    @contextmanager
    def chatting(self):
        """Sends a message every second during the block, and then verifies them."""
        stop = threading.Event()

        def send_all():
            while not stop.wait(1):
                self.send()

        with ThreadPoolExecutor(1) as pool:
            sender = pool.submit(send_all)
            try:
                yield
            finally:
                stop.set()
        sender.result()
        self.verify()

    def verify(self):
        contents = [entry["content"] for entry in self.call(f"{self.path}/entries?limit=500")["entries"]]
        stored = [content["body"]["text"] for content in contents if content["kind"] == "message"]
        assert stored == self.sent, f"sent {self.sent}, but found {stored}"
