#!/usr/bin/env python3
"""Tests the Vendure integration, which shows a customer's orders to the agent and writes notes to the shop.

    cargo xtask suite integrations shop

Requires @vendure/core and sql.js from npm on NODE_PATH.
"""

import json
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request

from cluster import until
from node import ROOT, free_ports
from story import run

CUSTOMER = "hana@mail.example"


class Shop:
    """A Vendure server with one customer and one order."""

    def __init__(self, folder):
        self.folder = folder
        (self.port,) = free_ports(1)

    def start(self, cluster):
        script = ROOT / "chaos-tests/counterparts/shop.js"
        log = open(self.folder / "shop.log", "w")
        self.process = subprocess.Popen(["node", script, str(self.port), CUSTOMER], cwd=self.folder, stdout=subprocess.PIPE, stderr=log)
        # Skip the warnings that Vendure prints before the JSON line.
        self.told = next(json.loads(line) for line in self.process.stdout if line.startswith(b"{"))

    def resources(self, cluster):
        text = (ROOT / "ops/integrations/vendure.toml").read_text().replace("https://YOUR-SHOP", f"http://127.0.0.1:{self.port}")
        return text.replace('value = "…"', f'value = "{self.told["key"]}"')

    def stop(self):
        self.process.send_signal(signal.SIGCONT)
        self.process.kill()
        self.process.wait()

    def notes(self):
        """Returns the notes in the customer's Vendure history."""
        query = "{ customers { items { history { items { type data } } } } }"
        headers = {"Content-Type": "application/json", "vendure-api-key": self.told["key"]}
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}/admin-api", json.dumps({"query": query}).encode(), headers)
        (customer,) = json.load(urllib.request.urlopen(request))["data"]["customers"]["items"]
        return [one["data"]["note"] for one in customer["history"]["items"] if one["type"] == "CUSTOMER_NOTE"]


def story(cluster, shop, say):
    with cluster.visitor("Where is my mug?", email=CUSTOMER):
        conversation = cluster.accept()
        path = f"/v1/conversations/{conversation}/integration"
        (order,) = cluster.ask("GET", f"{path}?name=shop")["cards"]
        assert order["title"] == shop.told["order"]["code"] and order["text"].startswith("PaymentSettled, "), order
        say(f"the agent sees the customer's order in the sidebar: {order['title']}, {order['text']}")
        cluster.ask("POST", f"{path}/notes", {"integration": "shop", "text": "wants it on Monday"})
        until("the note is in the shop", lambda: shop.notes() == ["aiko: wants it on Monday"])
        say("the agent's note is stored in the shop")
        dead = cluster.kill_the_leader()
        assert cluster.ask("GET", f"{path}?name=shop")["cards"] == [order]
        say(f"killed the leader (node {dead}); the order is still shown")

        shop.process.send_signal(signal.SIGSTOP)
        began = time.monotonic()
        headers = {"Authorization": f"Bearer {cluster.agent}"}
        asking = subprocess.Popen(
            [sys.executable, "-c", "import sys, urllib.request as r, urllib.error as e\n"
             "try: r.urlopen(r.Request(sys.argv[1], headers={'Authorization': sys.argv[2]}), timeout=30)\n"
             "except e.HTTPError as error: print(error.code)",
             f"http://127.0.0.1:{cluster.up[0].api}{path}?name=shop", headers["Authorization"]],
            stdout=subprocess.PIPE, text=True)
        slowest = 0
        for number in range(20):
            sent = time.monotonic()
            cluster.say(conversation, f"message {number}")
            slowest = max(slowest, time.monotonic() - sent)
        assert asking.poll() is None, "the lookup finished too early, although the shop is suspended"
        assert asking.communicate()[0].strip() == "502"
        say(f"with the shop suspended, the lookup failed after {time.monotonic() - began:.0f} s and the slowest message took {slowest * 1000:.0f} ms")


if __name__ == "__main__":
    sys.exit(run(__doc__, ["web_chat"], Shop, story))
