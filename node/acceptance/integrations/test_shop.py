"""Tests the Vendure integration, which shows a customer's orders to the agent and writes notes to the shop.

Requires @vendure/core and sql.js from npm on NODE_PATH.
"""

import json
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness import ROOT, ContactCenter, note, request, require, until

CUSTOMER = "hana@mail.example"


class Shop:
    """A Vendure server with one customer and one order."""

    def __init__(self, sandbox):
        (port,) = sandbox.free_ports(1)
        self.url, script = f"http://127.0.0.1:{port}", Path(__file__).with_name("shop.js")
        self.process = sandbox.spawn("shop", "node", script, port, CUSTOMER, cwd=sandbox.folder, stdout=subprocess.PIPE)
        # Skip the warnings that Vendure prints before the JSON line.
        line = next((line for line in self.process.stdout if line.startswith(b"{")), None)
        created = json.loads(require(line, "the shop exited"))
        self.order, self.key = created["order"], created["key"]

    def resources(self):
        sample = (ROOT / "ops/integrations/vendure.toml").read_text()
        return sample.replace("https://YOUR-SHOP", self.url).replace('value = "…"', f'value = "{self.key}"')

    def notes(self):
        """Returns the notes in the customer's Vendure history."""
        query = "{ customers { items { history { items { type data } } } } }"
        response = request("POST", f"{self.url}/admin-api", None, {"query": query}, {"vendure-api-key": self.key})
        (customer,) = response["data"]["customers"]["items"]
        return [one["data"]["note"] for one in customer["history"]["items"] if one["type"] == "CUSTOMER_NOTE"]


@pytest.fixture
def shop(sandbox):
    return Shop(sandbox)


@pytest.fixture
def cluster(sandbox, shop):
    cluster = ContactCenter(sandbox).open("web_chat")
    cluster.load(shop.resources())
    return cluster


def test_orders_and_notes_across_a_failover_and_a_shop_outage(cluster, shop):
    with cluster.visitor("Where is my mug?", email=CUSTOMER):
        conversation = cluster.accept()
        path = f"/v1/conversations/{conversation}/integration"
        (order,) = cluster.ask("GET", f"{path}?name=shop")["cards"]
        assert order["title"] == shop.order["code"] and order["text"].startswith("PaymentSettled, ")
        note(f"the agent sees the customer's order in the sidebar: {order['title']}, {order['text']}")
        cluster.ask("POST", f"{path}/notes", {"integration": "shop", "text": "wants it on Monday"})
        until("the note is in the shop", lambda: shop.notes() == ["aiko: wants it on Monday"])
        note("the agent's note is stored in the shop")
        dead = cluster.kill_leader()
        assert cluster.ask("GET", f"{path}?name=shop")["cards"] == [order]
        note(f"killed the leader (node {dead}); the order is still shown")

        shop.process.send_signal(signal.SIGSTOP)
        began = time.monotonic()
        url, slowest = f"{cluster.up[0].api_url}{path}?name=shop", 0
        with ThreadPoolExecutor(1) as pool:
            lookup = pool.submit(request, "GET", url, cluster.agent, timeout_s=30)
            for number in range(20):
                sent = time.monotonic()
                cluster.say(conversation, f"message {number}")
                slowest = max(slowest, time.monotonic() - sent)
            assert not lookup.done(), "the lookup finished too early, although the shop is suspended"
            assert lookup.result().status == 502
        note(
            f"with the shop suspended, the lookup failed after {time.monotonic() - began:.0f} s "
            f"and the slowest message took {slowest * 1000:.0f} ms"
        )
