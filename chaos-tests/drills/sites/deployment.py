"""Three nodes at each of two sites, a witness at a third, and customers who keep a ledger of their messages."""

import json
import secrets
import threading
import time
from collections import namedtuple
from contextlib import suppress

from drills.sites.wan import address
from harness import AGENT, SHOP, CommandError, Node, WebSocket, until

LEASE_S = 6
PATIENCE_S = 90
WITNESS_ID = 100
# `sent` and `acknowledged` are Unix times in seconds. `site` is the one that acknowledged the message.
Ack = namedtuple("Ack", "text sent acknowledged site")


def eventually(what, condition):
    __tracebackhide__ = True
    return until(what, condition, PATIENCE_S, interval_s=0.2)


class SiteNode(Node):
    """A node with mutual TLS in the network namespace of `site`."""

    def __init__(self, deployment, number, site, config="", subcommand="serve"):
        wrapper = deployment.wan.inside(site)
        super().__init__(deployment.sandbox, number, config, host=address(site), wrapper=wrapper, subcommand=subcommand)
        self.site = site
        self.listen_for_mail()
        self.configure(f"""
node.zone = "{site}"
egress.allow = ["10.0.0.0/8", "::1"]
[tls]
ca_file = "{self.folder}/ca.pem"
cert_file = "{self.folder}/node-{number}.pem"
key_file = "{self.folder}/node-{number}.key"
""")
        self.environment["SECRET"] = deployment.secret

    def try_call(self, method, path, token=None, body=None, headers=None):
        """Returns the response, or `None` if the node is unreachable. Without a token, calls the admin API."""
        with suppress(OSError):
            if token:
                return self.call(method, path, token, body, headers)
            return self.call_admin(method, path, body, headers)

    def get(self, path, token=None):
        """Returns the body of a successful response, or an empty dictionary."""
        response = self.try_call("GET", path, token)
        return response.json if response and response.ok else {}

    def sites(self):
        return self.get("/v1/admin/cluster/sites")

    def attempt(self, *words):
        """Runs a `kaiwa` command, and returns its error message or an empty string."""
        try:
            self.run(*words)
        except CommandError as error:
            return str(error)
        return ""

    def insist(self, *words):
        """Repeats a `kaiwa` command until it succeeds, and returns its output."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            with suppress(CommandError):
                return self.run(*words)
            time.sleep(1)
        return self.run(*words)

    def connect(self, token, **hello):
        return WebSocket(self.api_url, token, **hello)


def start(nodes):
    """Starts the `nodes` that are down, without waiting for them."""
    for node in nodes:
        if not node.is_running:
            node.start(wait=False)


class Deployment:
    """`stretched` puts one voter at each site instead of running a standby. `size` is the number of nodes per site."""

    def __init__(self, sandbox, wan, witness=True, stretched=False, size=3):
        self.sandbox, self.folder, self.wan, self.secret = sandbox, sandbox.folder, wan, secrets.token_hex(32)
        self.witness, lease = None, ""
        if witness:
            self.witness = SiteNode(self, WITNESS_ID, "third", subcommand="witness")
            lease = f"""
witness_id = {WITNESS_ID}
witness_address = "{self.witness.cluster_address}"
lease_s = {LEASE_S}
"""
        sites = ["east", "west", "third"] if stretched else ["east"] * size + ["west"] * size
        self.nodes = [
            SiteNode(self, number, site, "" if stretched else f'[site]\nname = "{site}"\n{lease}')
            for number, site in enumerate(sites, 1)
        ]
        self.east, self.west, self.stretched = self.at("east"), self.at("west"), stretched
        self.processes = self.nodes + [self.witness] * witness

    def at(self, site):
        return [node for node in self.nodes if node.site == site]

    def set_up(self):
        first = self.nodes[0]
        first.run("cluster", "certs", "--dir", self.folder, *(f"--node={node.number}" for node in self.processes))
        self.repair()
        first.insist("cluster", "init", "--shards", "2", *(node.peer for node in self.nodes))
        self.wait_healthy()
        self.load("")
        (tenant,) = first.ask("GET", "/v1/admin/tenants")["tenants"]
        self.tenant, self.shard = tenant["id"], tenant["shard"]

    def load(self, more):
        file = self.folder / "shop.toml"
        file.write_text(
            SHOP.format(agent=AGENT, channels="web_chat = { concurrent_max = 50 }, email = { concurrent_max = 50 }")
            + more
        )
        self.nodes[0].insist("tenant", "load", file)

    def token(self, role, name):
        signed = ["--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET"]
        return self.nodes[0].run("token", "issue", "--tenant", self.tenant, *signed).strip()

    def repair(self):
        """Heals the network and starts every process that is down."""
        self.wan.heal()
        start(self.processes)
        for node in self.nodes:
            node.wait_live(PATIENCE_S)

    def reconfigure(self, **variables):
        """Restarts all nodes with more environment variables."""
        for node in self.nodes:
            node.kill()
            node.environment |= variables
        self.repair()
        self.wait_healthy()

    def kill(self, site):
        for node in self.at(site):
            node.kill()

    def wait_healthy(self, active="east"):
        """Waits until all nodes are ready and agree, and only those at `active` pass the load balancer's check."""
        for node in self.nodes:
            eventually(f"node {node.number} is ready", lambda: node.get("/readyz"))
            eventually(
                f"node {node.number} knows its role",
                lambda: bool(node.get("/readyz/active")) == (self.stretched or node.site == active),
            )
        if not self.stretched:
            self.at(active)[0].insist("site", "status")

    def wait_replicated(self):
        """Waits until every node has all writes that were acknowledged before the call."""
        time.sleep(0.6)  # Readiness is a read barrier whose result is cached for 500 ms.
        for node in self.nodes:
            eventually(f"node {node.number} has caught up", lambda: node.get("/readyz"))

    def promote(self, site, *flags):
        """Promotes a site, and returns the tenant's recovery point as a Unix time in seconds."""
        node = next(node for node in self.at(site) if node.is_running)
        return self.recovery_point(json.loads(node.insist("site", "promote", "--accept-data-loss", "--json", *flags)))

    def recovery_point(self, report):
        return next(shard["recovery_point_ms"] for shard in report["shards"] if shard["shard"] == self.shard) / 1000

    def rejoin(self, active):
        self.repair()
        node = self.at(active)[0]

        def is_known():
            peers = node.sites().get("nodes", [])
            return peers and all(
                peer["role"] in (["active", "fenced"] if peer["site"] == active else ["fenced"]) for peer in peers
            )

        eventually("the old site is fenced", is_known)
        node.run("site", "rejoin")
        self.wait_healthy(active)


class Customer:
    """A chat that records each acknowledgment in `ledger`. It retries a message on `nodes` with one idempotency key."""

    def __init__(self, deployment, nodes=None):
        self.nodes, self.turn, self.ledger = nodes or deployment.nodes, 0, []
        self.token, self.instance, self.number = (
            deployment.token("customer", secrets.token_hex(4)),
            secrets.randbits(40),
            0,
        )
        self.stopped, self.thread = threading.Event(), threading.Thread(target=self.keep_writing, daemon=True)
        deployment.sandbox.callback(self.stopped.set)
        self.conversation = self.post("/v1/conversations", {"channel": "web_chat"})["receipt"]["conversation"]
        self.path = f"/v1/conversations/{self.conversation}"
        deployment.wait_replicated()

    @property
    def node(self):
        return self.nodes[self.turn % len(self.nodes)]

    def post(self, path, body):
        self.number += 1
        deadline = time.monotonic() + 3 * PATIENCE_S
        while not self.stopped.is_set():
            response = self.node.try_call(
                "POST", path, self.token, body, {"Idempotency-Key": f"{self.instance}-{self.number}"}
            )
            if response and response.ok:
                return response.json
            assert (not response or response.status in (429, 503, 504)) and time.monotonic() < deadline, response
            self.turn += 1
            time.sleep(0.1)

    def say(self, text=None):
        text, sent = text or f"message {self.number}", time.time()
        if self.post(f"{self.path}/messages", {"body": {"text": text}}):
            self.ledger.append(Ack(text, sent, time.time(), self.node.site))

    def keep_writing(self):
        while not self.stopped.wait(0.1):
            self.say()

    def start(self):
        self.thread.start()
        self.wait_for_acks()
        return self

    def wait_for_acks(self, count=5):
        wanted = len(self.ledger) + count
        eventually("messages are acknowledged", lambda: len(self.ledger) >= wanted)

    def longest_pause(self, since):
        return max(ack.acknowledged - ack.sent for ack in self.ledger if ack.acknowledged > since)

    def transcript(self, node):
        entries = []
        while page := eventually(
            "the transcript",
            lambda: node.get(f"{self.path}/entries?limit=500&after={entries[-1]['seq'] if entries else 0}", self.token),
        )["entries"]:
            entries += page
            if len(page) < 500:
                break
        return [entry["content"]["body"]["text"] for entry in entries if entry["content"]["kind"] == "message"]

    def audit(self, nodes, loss=(0, 0)):
        """Checks that `nodes` have each acknowledged message once and in order.

        Only messages that were acknowledged within `loss`, a pair of Unix times, may be missing. Returns those, and
        removes them from the ledger.
        """
        ledger, lost = list(self.ledger), None
        for node in nodes:
            stored = self.transcript(node)
            missing = [ack for ack in ledger if ack.text not in stored]
            assert all(loss[0] <= ack.acknowledged <= loss[1] for ack in missing), (
                f"node {node.number} lost {missing} outside {loss}"
            )
            assert lost in (None, missing), f"node {node.number} lost other messages than its peers"
            kept, lost = [ack.text for ack in ledger if ack not in missing], missing
            assert stored[: len(kept)] == kept and len(set(stored)) == len(stored), (
                f"node {node.number} has {stored} instead of {kept}"
            )
        for ack in lost:
            self.ledger.remove(ack)
        return lost
