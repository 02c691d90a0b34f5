"""A cluster with three nodes at each of two sites, a witness at a third, and customers who keep a ledger of their messages."""

import http.client
import json
import secrets
import subprocess
import threading
import time
from collections import namedtuple
from contextlib import ExitStack, suppress

from clients import WebSocket, request
from cluster import AGENT, SHOP, until
from node import Node, free_ports, wait_for
from wan import address

CASES = []
LEASE_S = 6
PATIENCE_S = 90
WITNESS_ID = 100
# `sent` and `acknowledged` are Unix times in seconds. `site` is the one that acknowledged the message.
Ack = namedtuple("Ack", "text sent acknowledged site")


def case(**options):
    """Registers a test case. It is called with a running `Deployment` that has these options."""
    def register(function):
        function.options = options
        CASES.append(function)
        return function

    return register


def eventually(what, look):
    return until(what, look, PATIENCE_S)


def note(text):
    print(f"      {text}", flush=True)


class SiteNode(Node):
    def __init__(self, deployment, number, site, more="", command="serve"):
        (self.lmtp,) = free_ports(1)
        super().__init__(deployment.kaiwa, deployment.folder, number, own=f'lmtp_listen = "127.0.0.1:{self.lmtp}"\nzone = "{site}"', more=more)
        self.site, self.host, self.process = site, address(site), None
        self.command = [*deployment.wan.inside(site), self.kaiwa, command, "--config", self.file]
        self.admin_port, self.admin = int(self.admin.split(":")[-1]), self.admin.replace("127.0.0.1", self.host)
        tls = f'ca_file = "{self.folder}/ca.pem"\ncert_file = "{self.folder}/node-{number}.pem"\nkey_file = "{self.folder}/node-{number}.key"'
        self.file.write_text(self.file.read_text().replace("127.0.0.1", self.host).replace("127.0.0.0", "10.0.0.0").replace("insecure_plaintext = true", tls))
        self.environment |= {"KAIWA_ADMIN_URL": self.admin, "SECRET": deployment.secret}

    def start(self):
        if not self.is_up:
            with open(self.folder / f"node-{self.number}.log", "a") as log:
                self.process = subprocess.Popen(self.command, env=self.environment, stdout=log, stderr=log)

    def kill(self):
        if self.is_up:
            self.process.kill()
            self.process.wait()

    @property
    def is_up(self):
        return self.process is not None and self.process.poll() is None

    def call(self, method, path, token=None, body=None, headers=None):
        """Returns the response, or `None` if the node is unreachable. Without a token, calls the admin API."""
        with suppress(OSError, http.client.HTTPException):
            return request(self.api if token else self.admin_port, method, path, token or self.key, body, headers, source="", host=self.host)

    def get(self, path, token=None):
        """Returns the body of a successful response, or an empty dictionary."""
        response = self.call("GET", path, token)
        return response.json if response and response.ok else {}

    def log(self):
        return (self.folder / f"node-{self.number}.log").read_text()

    def sites(self):
        return self.get("/v1/admin/cluster/sites")

    def attempt(self, *words):
        """Runs a `kaiwa` command, and returns its error message or an empty string."""
        try:
            self.run(*words)
        except RuntimeError as error:
            return str(error)
        return ""

    def insist(self, *words):
        """Repeats a `kaiwa` command until it succeeds, and returns its output."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            with suppress(RuntimeError):
                return self.run(*words)
            time.sleep(1)
        return self.run(*words)

    def connect(self, token, **hello):
        return WebSocket(self.api, token, host=self.host, **hello)


class Deployment(ExitStack):
    """`stretched` puts one voter at each site instead of running a standby. `size` is the number of nodes per site."""

    def __init__(self, kaiwa, folder, wan, witness=True, stretched=False, size=3):
        super().__init__()
        self.kaiwa, self.folder, self.wan, self.secret = kaiwa, folder, wan, secrets.token_hex(32)
        self.witness = SiteNode(self, WITNESS_ID, "third", command="witness") if witness else None
        lease = f'witness_id = {WITNESS_ID}\nwitness_address = "{self.witness.host}:{self.witness.cluster}"\nlease_s = {LEASE_S}\n' if witness else ""
        sites = ["east", "west", "third"] if stretched else ["east"] * size + ["west"] * size
        self.nodes = [SiteNode(self, number, site, "" if stretched else f'[site]\nname = "{site}"\n{lease}') for number, site in enumerate(sites, 1)]
        self.east, self.west, self.stretched = self.at("east"), self.at("west"), stretched
        self.processes = self.nodes + [self.witness] * witness

    def at(self, site):
        return [node for node in self.nodes if node.site == site]

    def set_up(self):
        first = self.nodes[0]
        first.run("cluster", "certs", "--dir", self.folder, *(f"--node={node.number}" for node in self.processes))
        for node in self.processes:
            self.callback(node.kill)
        self.repair()
        first.insist("cluster", "init", "--shards", "2", *(f"--node={node.number}={node.host}:{node.cluster}" for node in self.nodes))
        self.wait_healthy()
        self.load("")
        (tenant,) = first.ask("GET", "/v1/admin/tenants")["tenants"]
        self.tenant, self.shard = tenant["id"], tenant["shard"]

    def load(self, more):
        file = self.folder / "shop.toml"
        file.write_text(SHOP.format(agent=AGENT, channels="web_chat = { concurrent_max = 50 }, email = { concurrent_max = 50 }") + more)
        self.nodes[0].insist("tenant", "load", file)

    def token(self, role, name):
        return self.nodes[0].run("token", "issue", "--tenant", self.tenant, "--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET").strip()

    def repair(self):
        """Heals the network and starts every process that is down."""
        self.wan.heal()
        for node in self.processes:
            node.start()
        for node in self.nodes:
            wait_for(f"{node.admin}/livez", PATIENCE_S)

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
            eventually(f"node {node.number} knows its role", lambda: bool(node.get("/readyz/active")) == (self.stretched or node.site == active))
        if not self.stretched:
            self.at(active)[0].insist("site", "status")

    def wait_replicated(self):
        """Waits until every node has all writes that were acknowledged before the call."""
        time.sleep(0.6)  # Readiness is a read barrier whose result is cached for 500 ms.
        for node in self.nodes:
            eventually(f"node {node.number} has caught up", lambda: node.get("/readyz"))

    def promote(self, site, *flags):
        """Promotes a site, and returns the tenant's recovery point as a Unix time in seconds."""
        node = next(node for node in self.at(site) if node.is_up)
        return self.recovery_point(json.loads(node.insist("site", "promote", "--accept-data-loss", "--json", *flags)))

    def recovery_point(self, report):
        return next(shard["recovery_point_ms"] for shard in report["shards"] if shard["shard"] == self.shard) / 1000

    def rejoin(self, active):
        self.repair()
        node = self.at(active)[0]

        def is_known():
            peers = node.sites().get("nodes", [])
            return peers and all(peer["role"] in (["active", "fenced"] if peer["site"] == active else ["fenced"]) for peer in peers)

        eventually("the old site is fenced", is_known)
        node.run("site", "rejoin")
        self.wait_healthy(active)


class Customer:
    """A chat that records each acknowledgment in `ledger`. A message is retried on `nodes` with one idempotency key."""

    def __init__(self, deployment, nodes=None):
        self.nodes, self.turn, self.ledger = nodes or deployment.nodes, 0, []
        self.token, self.instance, self.number = deployment.token("customer", secrets.token_hex(4)), secrets.randbits(40), 0
        self.stopped, self.thread = threading.Event(), threading.Thread(target=self.keep_writing, daemon=True)
        deployment.callback(self.stopped.set)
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
            response = self.node.call("POST", path, self.token, body, {"Idempotency-Key": f"{self.instance}-{self.number}"})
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
        while page := eventually("the transcript", lambda: node.get(f"{self.path}/entries?limit=500&after={entries[-1]['seq'] if entries else 0}", self.token))["entries"]:
            entries += page
            if len(page) < 500:
                break
        return [entry["content"]["body"]["text"] for entry in entries if entry["content"]["kind"] == "message"]

    def audit(self, nodes, loss=(0, 0)):
        """Checks that `nodes` have each acknowledged message once and in order. Returns those that are missing, and forgets them.

        Only messages that were acknowledged within `loss`, a pair of Unix times, may be missing.
        """
        ledger, lost = list(self.ledger), None
        for node in nodes:
            stored = self.transcript(node)
            missing = [ack for ack in ledger if ack.text not in stored]
            assert all(loss[0] <= ack.acknowledged <= loss[1] for ack in missing), f"node {node.number} lost {missing} outside {loss}"
            assert lost in (None, missing), f"node {node.number} lost other messages than its peers"
            kept, lost = [ack.text for ack in ledger if ack not in missing], missing
            assert stored[: len(kept)] == kept and len(set(stored)) == len(stored), f"node {node.number} has {stored} instead of {kept}"
        for ack in lost:
            self.ledger.remove(ack)
        return lost
