"""Runs a node on free loopback ports, for the tests in this directory."""

import json
import os
import random
import secrets
import socket
import subprocess
import time
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Below the ephemeral range, and disjoint from the ranges of the Rust and browser tests.
PORTS = iter(random.sample(range(7700, 10000), 2300))
RESERVATIONS = []


def reserve(port):
    """Returns whether a TCP port is free, and reserves it until this process exits.

    A port is unbound before its server starts and while the server is stopped. A UDP socket with the same number keeps other scripts from choosing it.
    """
    lock = socket.socket(type=socket.SOCK_DGRAM)
    with suppress(OSError), socket.socket() as listener:
        lock.bind(("127.0.0.1", port))
        listener.bind(("127.0.0.1", port))
        RESERVATIONS.append(lock)
        return True
    return False


def free_ports(count):
    return [next(filter(reserve, PORTS)) for _ in range(count)]


def wait_for(url, seconds=30):
    until = time.monotonic() + seconds
    while True:
        try:
            return urllib.request.urlopen(url, timeout=2).read()
        except OSError:
            if time.monotonic() > until:
                raise
            time.sleep(0.1)


class Node:
    """A node with its own configuration file, data directory and admin key."""

    def __init__(self, kaiwa, folder, number=1, own="", more=""):
        self.kaiwa, self.number, self.folder = kaiwa, number, Path(folder)
        self.cluster, self.api, admin = free_ports(3)
        self.admin = f"http://127.0.0.1:{admin}"
        self.file = self.folder / f"node-{number}.toml"
        self.key = secrets.token_hex(32)
        # An `[abuse]` section in `more` turns the budgets of anonymous visitors on for loopback.
        exempt = {} if "[abuse]" in more else {"KAIWA_ABUSE__EXEMPT": "127.0.0.0/8"}
        self.environment = {**exempt, **os.environ, "KAIWA_ADMIN_KEY": self.key, "KAIWA_ADMIN_URL": self.admin}
        self.file.write_text(f"""
[node]
id = {number}
data_dir = "{self.folder}/data-{number}"
cluster_listen = "127.0.0.1:{self.cluster}"
api_listen = "127.0.0.1:{self.api}"
admin_listen = "127.0.0.1:{admin}"
{own}
[egress]
allow = ["127.0.0.0/8", "::1"]
[tls]
insecure_plaintext = true
[auth]
admin_keys = [{{ name = "check", key_env = "KAIWA_ADMIN_KEY" }}]
{more}""")

    def run(self, *words):
        """Runs a `kaiwa` command and returns its standard output. Raises `RuntimeError` if the command fails."""
        done = subprocess.run([self.kaiwa, *words], env=self.environment, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"kaiwa {' '.join(map(str, words))}: {done.stdout}{done.stderr}")
        return done.stdout

    def ask(self, method, path, body=None):
        """Calls the admin API and returns the parsed response, if any. Raises `RuntimeError` on an error status."""
        headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"}
        request = urllib.request.Request(self.admin + path, json.dumps(body).encode() if body else None, headers, method=method)
        try:
            answer = urllib.request.urlopen(request).read()
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{method} {path}: {error.code}: {error.read().decode()}") from None
        return json.loads(answer) if answer else None

    @contextmanager
    def running(self):
        with open(self.folder / f"node-{self.number}.log", "a") as log:
            process = subprocess.Popen([self.kaiwa, "serve", "--config", self.file], env=self.environment, stdout=log, stderr=log)
        try:
            wait_for(f"{self.admin}/livez")
            yield self
        finally:
            process.terminate()
            process.wait()

    def with_the_demo(self, more=""):
        """Initializes a single-node cluster and loads the sample tenant with `more` appended. Returns the tenant ID."""
        self.run("cluster", "init", "--node", f"{self.number}=127.0.0.1:{self.cluster}")
        wait_for(f"{self.admin}/readyz")
        shop = self.folder / "shop.toml"
        shop.write_text((ROOT / "ops/sample-tenant.toml").read_text() + more)
        self.run("tenant", "load", shop)
        return self.ask("GET", "/v1/admin/tenants")["tenants"][0]["id"]
