"""A three-node cluster with a sample tenant and a signed-in agent, shared by the tests in this directory."""

import base64
import itertools
import json
import os
import secrets
import socket
import subprocess
import threading
import time
import tomllib
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress

from node import ROOT, Node, free_ports, wait_for

AGENT = "aiko"
RICH = "application/vnd.kaiwa.rich+json"
PICTURE = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==")
SHOP = """
[tenant]
name = "Shop"
[[queue]]
name = "support"
reopen_window = "1s"            # replies must be sent even after a closed conversation can no longer be reopened
[[agent]]
name = "{agent}"
queues = ["support"]
disconnect_grace = "1h"               # the agent signs in through REST and has no WebSocket to keep them present
channels = {{ {channels} }}
[[rule]]
name = "all"
when = "true"
queues = ["support"]
[[key]]
kid = "check"
algorithm = "HS256"
secret_env = "SECRET"
"""


def until(what, look, seconds=30):
    """Polls `look` and returns its first truthy result. Raises `RuntimeError` after `seconds`."""
    end = time.monotonic() + seconds
    while True:
        found = look()
        if found:
            return found
        if time.monotonic() > end:
            raise RuntimeError(f"timed out after {seconds} s waiting for: {what}")
        time.sleep(0.2)


def tolerate_overload():
    """Lengthens the election timeouts of the nodes created from now on. Debug builds that saturate a machine miss heartbeats."""
    os.environ.setdefault("KAIWA_CLUSTER__ELECTION_MIN_MS", "3000")
    os.environ.setdefault("KAIWA_CLUSTER__ELECTION_MAX_MS", "6000")


def sample_account(service, name=None, **values):
    """Returns the account of `ops/channels/SERVICE.toml` as TOML, with `values` for its secrets and options."""
    sample = tomllib.loads((ROOT / f"ops/channels/{service}.toml").read_text())
    (account,) = sample["channel"]
    name, driver = name or account["name"], account["driver"]
    assert {secret["name"] for secret in sample["secret"]} == set(driver["secrets"].values()), f"the {service} sample does not define its secrets"
    secret_names = {key: f"{name} {key}" for key in driver["secrets"]}
    options = driver.get("options", {}) | {key: value for key, value in values.items() if key not in secret_names}
    assert not any("…" in value for value in options.values()), f"an option of the {service} sample has no value: {options}"

    def table(header, fields):
        return f"{header}\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in fields.items())

    tables = [table("[[secret]]", {"name": secret, "value": values[key]}) for key, secret in secret_names.items()]
    tables += [table("[[channel]]", {"name": name, "channel": account["channel"]}), table("[channel.driver]", {"name": driver["name"]})]
    return "".join([*tables, table("[channel.driver.options]", options), table("[channel.driver.secrets]", secret_names)])


class Balancer:
    """A round-robin TCP load balancer that skips nodes that refuse the connection."""

    def __init__(self, ports):
        self.ports = ports
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        for turn in itertools.count():
            client, _ = self.listener.accept()
            for port in self.ports[turn % len(self.ports) :] + self.ports[: turn % len(self.ports)]:
                try:
                    node = socket.create_connection(("127.0.0.1", port), timeout=1)
                except OSError:
                    continue
                node.settimeout(None)
                for one, other in ((client, node), (node, client)):
                    threading.Thread(target=self.pipe, args=(one, other), daemon=True).start()
                break
            else:
                client.close()

    @staticmethod
    def pipe(one, other):
        try:
            while data := one.recv(65536):
                other.sendall(data)
        except OSError:
            pass
        finally:
            for end in (one, other):
                try:
                    end.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass


class Cluster:
    """`size` nodes, each in its own process. `lmtp` lists their LMTP ports."""

    def __init__(self, kaiwa, folder, size=3):
        self.taken = set()
        self.lmtp = free_ports(size)
        listens = [f'lmtp_listen = "127.0.0.1:{port}"' for port in self.lmtp]
        self.nodes = [Node(kaiwa, folder, number, own=own) for number, own in enumerate(listens, 1)]
        self.processes = {}
        self.folder = folder
        self.balancer = Balancer([node.api for node in self.nodes])

    @contextmanager
    def running(self, channels):
        """Starts the cluster with a tenant and an agent who handles `channels`. Sets `tenant` to the tenant ID."""
        try:
            for node in self.nodes:
                self.start(node)
            first = self.nodes[0]
            peers = [word for node in self.nodes for word in ("--node", f"{node.number}=127.0.0.1:{node.cluster}")]
            first.run("cluster", "init", *peers)
            wait_for(f"{first.admin}/readyz")
            secret = secrets.token_hex(32)
            for node in self.nodes:
                node.environment["SECRET"] = secret
            served = ", ".join(f"{channel} = {{ concurrent_max = 50 }}" for channel in channels)
            self.file = SHOP.format(agent=AGENT, channels=served)
            self.load("")
            (tenant,) = first.ask("GET", "/v1/admin/tenants")["tenants"]
            self.tenant, self.shard = tenant["id"], tenant["shard"]
            self.agent = self.token("agent", AGENT)
            self.ask("POST", "/v1/me/sign-in", {})
            yield self
        finally:
            for process in self.processes.values():
                process.kill()
                process.wait()

    def token(self, role, name):
        signed = ["--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET", "--ttl", "12h"]
        return self.nodes[0].run("token", "issue", "--tenant", self.tenant, *signed).strip()

    def load(self, more):
        """Loads the tenant file with the TOML in `more` appended."""
        shop = self.folder / "shop.toml"
        shop.write_text(self.file + more)
        self.up[0].run("tenant", "load", shop)

    @property
    def address(self):
        """The URL of the load balancer, which external services call."""
        return f"http://127.0.0.1:{self.balancer.port}"

    def start(self, node, seconds=30):
        with open(self.folder / "nodes.log", "a") as log:
            command = [node.kaiwa, "serve", "--config", node.file]
            self.processes[node.number] = subprocess.Popen(command, env=node.environment, stdout=log, stderr=log)
        wait_for(f"{node.admin}/livez", seconds)

    @property
    def up(self):
        """The nodes whose processes are running."""
        return [node for node in self.nodes if self.processes[node.number].poll() is None]

    def leader(self):
        """Returns the ID of the node that leads the tenant's shard."""
        def leads():
            shards = self.up[0].ask("GET", "/v1/admin/cluster/status")["shards"]
            return next(shard["leader"] for shard in shards if shard["shard"] == self.shard)

        return until("the shard has a leader", leads)

    def kill_the_leader(self):
        """Sends SIGKILL to the leader of the tenant's shard and returns its node ID."""
        leader = self.leader()
        self.processes[leader].kill()
        self.processes[leader].wait()
        return leader

    def ask(self, method, path, body=None, token=None, seconds=5):
        """Calls the public API as the agent, or with `token`, and returns the parsed response.

        Retries transient failures on any running node with the same idempotency key. Raises `RuntimeError` if the
        request is rejected or the retries run out.
        """
        key = f"{secrets.randbits(40)}-1"
        for _ in range(300):
            for node in self.up:
                headers = {"Authorization": f"Bearer {token or self.agent}", "Content-Type": "application/json", "Idempotency-Key": key}
                said = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
                request = urllib.request.Request(f"http://127.0.0.1:{node.api}{path}", said, headers, method=method)
                try:
                    return json.load(urllib.request.urlopen(request, timeout=seconds))
                except urllib.error.HTTPError as error:
                    why = error.read().decode()
                    if error.code not in (429, 500, 502, 503, 504):
                        raise RuntimeError(f"{method} {path}: {error.code}: {why}") from None
                except OSError:
                    pass
            time.sleep(0.1)
        raise RuntimeError(f"{method} {path}: failed on every node after retries")

    @contextmanager
    def visitor(self, text, **attributes):
        """Starts a web chat and keeps the customer connected until the context exits."""
        token = self.token("customer", "visitor")
        said = {"channel": "web_chat", "attributes": attributes, "message": {"text": text}}
        conversation = self.ask("POST", "/v1/conversations", said, token)["receipt"]["conversation"]
        # A visitor who leaves before the node has subscribed them to the conversation is never seen leaving.
        with self.connection(token, expected=conversation):
            yield

    @contextmanager
    def connection(self, token, expected="welcome"):
        """Opens a WebSocket, sends `hello`, waits for a frame that contains `expected`, and stays idle until the context exits."""
        hello = json.dumps({"v": 1, "type": "hello", "instance": 7}).encode()
        with socket.create_connection(("127.0.0.1", self.balancer.port), timeout=30) as page:
            upgrade = "GET /v1/ws HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
            proof = f"Sec-WebSocket-Key: {base64.b64encode(secrets.token_bytes(16)).decode()}\r\nSec-WebSocket-Protocol: kaiwa.v1, token.{token}\r\n\r\n"
            page.sendall((upgrade + proof).encode())
            assert page.recv(4096).startswith(b"HTTP/1.1 101")
            # A single text frame (RFC 6455, section 5.2) with an all-zero mask.
            page.sendall(bytes([0x81, 0x80 | len(hello), 0, 0, 0, 0]) + hello)
            received = b""
            while expected.encode() not in received:
                chunk = page.recv(4096)
                assert chunk, f"the WebSocket closed after {received}"
                received += chunk
            yield

    def accept(self):
        """Returns the ID of the agent's next conversation. A chat is accepted, and email and messages are already assigned."""
        def accepted():
            # An agent without a connection is soon marked as disconnected and loses the offer, so sign in again.
            self.ask("POST", "/v1/me/sign-in", {})
            for one in self.ask("GET", "/v1/me")["conversations"]:
                assignment = (one["conversation"], one["epoch"])
                if one["phase"] == "assigned" and not one["live"] and assignment not in self.taken:
                    self.taken.add(assignment)
                    return one["conversation"]
                if one["phase"] == "offered":
                    with suppress(RuntimeError):
                        self.ask("POST", f"/v1/conversations/{one['conversation']}/offer/accept", {"epoch": one["epoch"]})
                        self.taken.add(assignment)
                        return one["conversation"]

        self.last = until("a conversation is assigned", accepted)
        return self.last

    def say(self, conversation, text, **more):
        """Sends a message as the agent and returns its sequence number. Fields in `more` make it a rich message."""
        body = {"text": json.dumps({"text": text, **more}), "media_type": RICH} if more else {"text": text}
        return self.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": body})["seq"]

    def send_file(self, conversation, name, content):
        self.ask("POST", f"/v1/conversations/{conversation}/files?name={name}", content)

    def files(self, conversation):
        """Returns the contents of the files that the customer has sent."""
        said = [entry["content"] for entry in self.entries(conversation)]
        links = [self.ask("GET", f"/v1/files/{one['file']}/link") for one in said if one["kind"] == "file" and one["author"] == {"role": "customer"}]
        return [urllib.request.urlopen(self.address + link["url"], timeout=20).read() for link in links]

    def entries(self, conversation):
        """Returns the first 500 entries that are visible to the agent."""
        return self.ask("GET", f"/v1/conversations/{conversation}/entries?limit=500")["entries"]

    def heard(self, conversation):
        """Returns the texts of the customer's messages, in order."""
        said = [entry["content"] for entry in self.entries(conversation)]
        return [one["body"]["text"] for one in said if one["kind"] == "message" and one["author"] == {"role": "customer"}]

    def delivered(self, conversation, to="device"):
        """Returns the sequence number of the last entry delivered to `to` ("device" or "provider"), or 0."""
        cursors = self.ask("GET", f"/v1/conversations/{conversation}")["read"]
        return next((cursor["seq"] for cursor in cursors if cursor["reader"] == {"role": to}), 0)

    def undelivered(self):
        """Returns the reason for the first delivery failure in the last accepted conversation, or `None`."""
        said = [entry["content"] for entry in self.entries(self.last)]
        return next((one["why"] for one in said if one["kind"] == "undelivered"), None)
