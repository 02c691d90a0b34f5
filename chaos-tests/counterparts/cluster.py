"""A cluster of three nodes with a shop's tenant and an agent who answers, for the scripts of channels beside this file."""

import base64
import itertools
import json
import secrets
import socket
import subprocess
import threading
import time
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
reopen_window = "1s"            # what is closed is soon over: its answers have to leave all the same
[[agent]]
name = "{agent}"
queues = ["support"]
disconnect_grace = "1h"               # signed in by REST, with no connection that says that they are there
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
    """The first true answer of `look`."""
    end = time.monotonic() + seconds
    while True:
        found = look()
        if found:
            return found
        if time.monotonic() > end:
            raise RuntimeError(f"not within {seconds} s: {what}")
        time.sleep(0.2)


class Balancer:
    """What stands before the nodes of an operator: each connection goes to the next one that takes it."""

    def __init__(self, ports):
        self.ports = ports
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        for turn in itertools.count():
            client, _ = self.listener.accept()
            for port in self.ports[turn % 3 :] + self.ports[: turn % 3]:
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
    """Three nodes, each a process of its own. `lmtp` has the ports where they take mail."""

    def __init__(self, kaiwa, folder):
        self.lmtp = free_ports(3)
        listens = [f'lmtp_listen = "127.0.0.1:{port}"' for port in self.lmtp]
        self.nodes = [Node(kaiwa, folder, number, own=own) for number, own in enumerate(listens, 1)]
        self.processes = {}
        self.folder = folder
        self.balancer = Balancer([node.api for node in self.nodes])

    @contextmanager
    def running(self, channels):
        """With a tenant, its id in `tenant`, and an agent who takes what comes by these channels."""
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
        signed = ["--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET"]
        return self.nodes[0].run("token", "issue", "--tenant", self.tenant, *signed).strip()

    def load(self, more):
        """The tenant, with these resources beside."""
        shop = self.folder / "shop.toml"
        shop.write_text(self.file + more)
        self.up[0].run("tenant", "load", shop)

    def shipped(self, name, **secrets):
        """A resource of `ops/channels` as an operator fills it in, with these secrets."""
        text = (ROOT / f"ops/channels/{name}.toml").read_text().replace("https://YOUR-ADDRESS", self.address).replace("ten_…", self.tenant)
        for known, value in secrets.items():
            name = known.replace("_", " ")
            text = text.replace(f'name = "{name}"\nvalue = "…"', f'name = "{name}"\nvalue = "{value}"')
        assert '"…"' not in text, text
        return text

    @property
    def address(self):
        """Of the balancer, as a service calls it."""
        return f"http://127.0.0.1:{self.balancer.port}"

    def start(self, node):
        with open(self.folder / "nodes.log", "a") as log:
            command = [node.kaiwa, "serve", "--config", node.file]
            self.processes[node.number] = subprocess.Popen(command, env=node.environment, stdout=log, stderr=log)
        wait_for(f"{node.admin}/livez")

    @property
    def up(self):
        """Nodes that run."""
        return [node for node in self.nodes if self.processes[node.number].poll() is None]

    def kill_the_leader(self):
        """`kill -9` for the node that leads the tenant's shard; its number."""
        def leads():
            shards = self.up[0].ask("GET", "/v1/admin/cluster/status")["shards"]
            return next(shard["leader"] for shard in shards if shard["shard"] == self.shard)

        leader = until("the shard has a leader", leads)
        self.processes[leader].kill()
        self.processes[leader].wait()
        return leader

    def ask(self, method, path, body=None, token=None, seconds=5):
        """The API, for the agent unless there is another token, at whichever node answers; a repeat is known by its key."""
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
        raise RuntimeError(f"{method} {path}: no node answers")

    @contextmanager
    def visitor(self, text, **attributes):
        """Somebody who asks by the chat, and is there as long as this lasts."""
        token = self.token("customer", "visitor")
        said = {"channel": "web_chat", "attributes": attributes, "message": {"text": text}}
        self.ask("POST", "/v1/conversations", said, token)
        with self.connection(token):
            yield

    @contextmanager
    def connection(self, token):
        """A WebSocket that has greeted, and says nothing more."""
        hello = json.dumps({"v": 1, "type": "hello", "instance": 7}).encode()
        with socket.create_connection(("127.0.0.1", self.balancer.port)) as page:
            upgrade = "GET /v1/ws HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
            proof = f"Sec-WebSocket-Key: {base64.b64encode(secrets.token_bytes(16)).decode()}\r\nSec-WebSocket-Protocol: kaiwa.v1, token.{token}\r\n\r\n"
            page.sendall((upgrade + proof).encode())
            assert page.recv(4096).startswith(b"HTTP/1.1 101")
            # One frame of text (RFC 6455, 5.2), masked with zeros.
            page.sendall(bytes([0x81, 0x80 | len(hello), 0, 0, 0, 0]) + hello)
            yield

    def accept(self):
        """The next conversation that is offered to the agent."""
        def accepted():
            # Without a connection they are soon taken for gone, and their offer is withdrawn.
            self.ask("POST", "/v1/me/sign-in", {})
            for one in self.ask("GET", "/v1/me")["conversations"]:
                if one["phase"] == "offered":
                    with suppress(RuntimeError):
                        self.ask("POST", f"/v1/conversations/{one['conversation']}/offer/accept", {"epoch": one["epoch"]})
                        return one["conversation"]

        self.last = until("a conversation is offered and accepted", accepted)
        return self.last

    def say(self, conversation, text, **more):
        """The agent answers; with `more` than a text, if it is given."""
        body = {"text": json.dumps({"text": text, **more}), "media_type": RICH} if more else {"text": text}
        return self.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": body})["seq"]

    def send_file(self, conversation, name, content):
        self.ask("POST", f"/v1/conversations/{conversation}/files?name={name}", content)

    def files(self, conversation):
        """The bytes of what the customer has sent."""
        said = [entry["content"] for entry in self.entries(conversation)]
        links = [self.ask("GET", f"/v1/files/{one['file']}/link") for one in said if one["kind"] == "file" and one["author"] == {"role": "customer"}]
        return [urllib.request.urlopen(self.address + link["url"], timeout=20).read() for link in links]

    def entries(self, conversation):
        """All that the agent sees there."""
        return self.ask("GET", f"/v1/conversations/{conversation}/entries?limit=500")["entries"]

    def heard(self, conversation):
        """What the customer has said, in order."""
        said = [entry["content"] for entry in self.entries(conversation)]
        return [one["body"]["text"] for one in said if one["kind"] == "message" and one["author"] == {"role": "customer"}]

    def delivered(self, conversation, to="device"):
        """Up to which entry the customer's device has all, or their provider."""
        cursors = self.ask("GET", f"/v1/conversations/{conversation}")["read"]
        return next((cursor["seq"] for cursor in cursors if cursor["reader"] == {"role": to}), 0)

    def undelivered(self):
        """Why an answer in the last conversation did not arrive."""
        said = [entry["content"] for entry in self.entries(self.last)]
        return next((one["why"] for one in said if one["kind"] == "undelivered"), None)
