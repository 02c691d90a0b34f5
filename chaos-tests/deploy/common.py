"""Helpers that the deployment tests share."""

import json
import re
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
import uuid
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "ops/helm/kaiwa"
sys.path.append(str(ROOT / "chaos-tests/counterparts"))

from cluster import SHOP, until  # noqa: E402

# Fewer shards and longer timeouts, for debug builds on a busy machine.
CLUSTER_SETTINGS = {"shard_count": 1, "heartbeat_ms": 300, "election_min_ms": 1500, "election_max_ms": 3000}


def run(*command, input=None, name=None):
    """Returns a command's standard output, or raises `RuntimeError` with all of its output."""
    done = subprocess.run(list(map(str, command)), input=input, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"{name or command}: {done.stdout}{done.stderr}")
    return done.stdout


@contextmanager
def refused(reason):
    """Asserts that a command in the block fails with `reason` in its output."""
    try:
        yield
    except RuntimeError as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"expected a failure with: {reason}")


def run_steps(steps, fixture):
    for step in steps:
        began = time.monotonic()
        step(fixture)
        print(f"ok  {step.__name__} ({time.monotonic() - began:.0f} s)", flush=True)


def responds(url, timeout=3):
    try:
        return urllib.request.urlopen(url, timeout=timeout).status == 200
    except OSError:
        return False


def tenant_id(output):
    return re.search("ten_[0-9a-f]+", output)[0]


def cluster_status(container):
    return json.loads(container.exec("kaiwa", "cluster", "status", "--json"))[0]


def wait_for_voters(container, count):
    """Waits until the cluster has `count` members, all of which are reachable and vote in every shard. Returns its status."""

    def settled():
        status = cluster_status(container)
        sizes = {len(status["nodes"]), len(status["versions"]), *(len(shard["voters"]) for shard in status["shards"])}
        return sizes == {count} and status

    return until(f"{count} voters", settled, 120)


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
        headers = {"Host": self.host, "Authorization": f"Bearer {self.token}", "Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())}

        def attempt():
            request = urllib.request.Request(self.url() + path, body and json.dumps(body).encode(), headers)
            try:
                return json.load(urllib.request.urlopen(request, timeout=10))
            except urllib.error.HTTPError as error:
                assert error.code in (502, 503, 504), f"{path}: {error.read()}"
            except OSError:
                pass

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

        thread = threading.Thread(target=send_all, daemon=True)
        thread.start()
        yield
        stop.set()
        thread.join()
        self.verify()

    def verify(self):
        contents = [entry["content"] for entry in self.call(f"{self.path}/entries?limit=500")["entries"]]
        stored = [content["body"]["text"] for content in contents if content["kind"] == "message"]
        assert stored == self.sent, f"sent {self.sent}, but found {stored}"
