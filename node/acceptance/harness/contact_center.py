"""A cluster with a small tenant and a signed-in agent."""

import base64
import json
import secrets
import time
import tomllib
from contextlib import contextmanager, suppress

from harness.cluster import Cluster
from harness.http import request
from harness.sandbox import ROOT
from harness.waiting import until
from harness.websocket import WebSocket

AGENT = "aiko"
RICH = "application/vnd.kaiwa.rich+json"
PICTURE = base64.b64decode(
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
)
SHOP = """
[tenant]
name = "Shop"
[[queue]]
name = "support"
# Replies must be sent even after a closed conversation can no longer be reopened.
reopen_window = "1s"
[[agent]]
name = "{agent}"
queues = ["support"]
# The agent signs in through REST and has no WebSocket to keep them present.
disconnect_grace = "1h"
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


def sample_account(service, name=None, **values):
    """Returns the account of `ops/channels/SERVICE.toml` as TOML, with `values` for its secrets and options."""
    sample = tomllib.loads((ROOT / f"ops/channels/{service}.toml").read_text())
    (account,) = sample["channel"]
    name, driver = name or account["name"], account["driver"]
    defined = {secret["name"] for secret in sample["secret"]}
    assert defined == set(driver["secrets"].values()), f"the {service} sample does not define its secrets"
    secret_names = {key: f"{name} {key}" for key in driver["secrets"]}
    options = driver.get("options", {}) | {key: value for key, value in values.items() if key not in secret_names}
    assert not any("…" in value for value in options.values()), (
        f"an option of the {service} sample has no value: {options}"
    )

    def table(header, fields):
        return f"{header}\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in fields.items())

    tables = [table("[[secret]]", {"name": secret, "value": values[key]}) for key, secret in secret_names.items()]
    tables += [
        table("[[channel]]", {"name": name, "channel": account["channel"]}),
        table("[channel.driver]", {"name": driver["name"]}),
    ]
    return "".join(
        [*tables, table("[channel.driver.options]", options), table("[channel.driver.secrets]", secret_names)]
    )


class ContactCenter(Cluster):
    """A cluster with the tenant `SHOP`. `open` sets the `tenant` ID, its `shard`, and the token of its `agent`."""

    def open(self, *channels):
        """Starts and initializes the cluster, signs in an agent who handles `channels`, and returns the cluster."""
        secret = secrets.token_hex(32)
        for node in self.nodes:
            node.environment["SECRET"] = secret
        self.start().init()
        served = ", ".join(f"{channel} = {{ concurrent_max = 50 }}" for channel in channels)
        self.file, self.taken = SHOP.format(agent=AGENT, channels=served), set()
        self.load("")
        (tenant,) = self.nodes[0].ask("GET", "/v1/admin/tenants")["tenants"]
        self.tenant, self.shard = tenant["id"], tenant["shard"]
        self.agent = self.token("agent", AGENT)
        self.ask("POST", "/v1/me/sign-in", {})
        return self

    def token(self, role, name):
        signed = ["--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET", "--ttl", "12h"]
        return self.nodes[0].run("token", "issue", "--tenant", self.tenant, *signed).strip()

    def load(self, more):
        """Loads the tenant file with the TOML in `more` appended."""
        shop = self.folder / "shop.toml"
        shop.write_text(self.file + more)
        self.up[0].run("tenant", "load", shop)

    def leader(self):
        """Returns the ID of the node that leads the tenant's shard."""
        return self.leader_of(self.shard)

    def kill_leader(self):
        """Sends SIGKILL to the leader of the tenant's shard and returns its node ID."""
        leader = self.leader()
        self.node(leader).kill()
        return leader

    def ask(self, method, path, body=None, token=None, seconds=5):
        """Calls the public API as the agent, or with `token`, and returns the parsed response.

        Retries transient failures on any running node with the same idempotency key. Raises `RuntimeError` if the
        request is rejected or the retries run out.
        """
        headers = {"Content-Type": "application/json", "Idempotency-Key": f"{secrets.randbits(40)}-1"}
        for _ in range(300):
            for node in self.up:
                with suppress(OSError):
                    response = request(
                        method, node.api_url + path, token or self.agent, body, headers, timeout_s=seconds
                    )
                    if response.status not in (429, 500, 502, 503, 504):
                        return json.loads(response.require().content)
            time.sleep(0.1)
        raise RuntimeError(f"{method} {path}: failed on every node after retries")

    @contextmanager
    def visitor(self, text, **attributes):
        """Starts a web chat and keeps the customer connected until the context exits."""
        token = self.token("customer", "visitor")
        body = {"channel": "web_chat", "attributes": attributes, "message": {"text": text}}
        conversation = self.ask("POST", "/v1/conversations", body, token)["receipt"]["conversation"]
        # A visitor who leaves before the node has subscribed them to the conversation is never seen leaving.
        with self.connection(token, expected=conversation):
            yield

    @contextmanager
    def connection(self, token, expected="welcome"):
        """Yields a `WebSocket` through the load balancer, once it has received a frame that contains `expected`."""
        with WebSocket(self.url, token, in_protocol=True, instance=7) as link:
            until(f"a frame with {expected}", lambda: link.closed or expected in json.dumps(link.frames))
            assert expected in json.dumps(link.frames), f"the WebSocket closed after {link.frames}"
            yield link

    def accept(self):
        """Returns the ID of the agent's next conversation. Accepts it if it is offered, as a chat is."""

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
                        self.ask(
                            "POST", f"/v1/conversations/{one['conversation']}/offer/accept", {"epoch": one["epoch"]}
                        )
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
        contents = [entry["content"] for entry in self.entries(conversation)]
        links = [
            self.ask("GET", f"/v1/files/{one['file']}/link")
            for one in contents
            if one["kind"] == "file" and one["author"] == {"role": "customer"}
        ]
        return [request("GET", self.url + link["url"]).require().content for link in links]

    def entries(self, conversation, token=None):
        """Returns the entries that are visible to the agent, or with `token`."""
        entries = []
        while True:
            path = f"/v1/conversations/{conversation}/entries?limit=500&after={entries[-1]['seq'] if entries else 0}"
            if not (page := self.ask("GET", path, token=token)["entries"]):
                return entries
            entries += page

    def heard(self, conversation):
        """Returns the texts of the customer's messages, in order."""
        contents = [entry["content"] for entry in self.entries(conversation)]
        return [
            one["body"]["text"]
            for one in contents
            if one["kind"] == "message" and one["author"] == {"role": "customer"}
        ]

    def delivered(self, conversation, to="device"):
        """Returns the sequence number of the last entry delivered to `to` ("device" or "provider"), or 0."""
        cursors = self.ask("GET", f"/v1/conversations/{conversation}")["read"]
        return next((cursor["seq"] for cursor in cursors if cursor["reader"] == {"role": to}), 0)

    def undelivered(self):
        """Returns the reason for the first delivery failure in the last accepted conversation, or `None`."""
        contents = [entry["content"] for entry in self.entries(self.last)]
        return next((one["why"] for one in contents if one["kind"] == "undelivered"), None)
