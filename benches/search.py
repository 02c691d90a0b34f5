#!/usr/bin/env python3
"""How long a search takes in much that was said: fills a node with so many messages, in conversations of ten, and looks for a word that is in the first
one alone, and for one that is everywhere.

    python3 benches/search.py [--kaiwa PATH] [MESSAGES …]
"""

import argparse
import http.client
import json
import random
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "chaos-tests/counterparts"))
from node import ROOT, Node

EACH = 10
SENDERS = 8
WORDS = "order parcel invoice blue red late broken return refund size colour please thanks when where my the is not arrived number street".split()
CHANNEL = """
[[secret]]
name = "bench"
value = "the-gateway-secret"
[[channel]]
name = "bench"
channel = "web_chat"
[channel.http]
secrets = { key = "bench" }
signature = { header = "x-key", algorithm = "secret", secret = "key" }
receive = { id = "event.id", from = "event.from", text = "event.text" }
send = { url = "'http://127.0.0.1:9/'", body = "{'to': to}" }
"""


def write(node, tenant, customers):
    line = http.client.HTTPConnection("127.0.0.1", node.api, timeout=60)
    words = random.Random(customers.start)
    for customer in customers:
        for number in range(EACH):
            text = " ".join(words.choices(WORDS, k=34)) + (" wisteria" if customer == 0 else "")
            said = json.dumps({"id": f"{customer}-{number}", "from": f"c{customer}", "text": text})
            line.request("POST", f"/v1/channels/{tenant}/bench", said, {"x-key": "the-gateway-secret", "Content-Type": "application/json"})
            answer = line.getresponse()
            told = answer.read()
            assert answer.status == 200, told


def search(node, token, text):
    """Seconds, until the first is found and until all is looked through, and how many requests that took."""
    began, first, asked, cursor = time.perf_counter(), None, 0, ""
    while cursor is not None:
        query = urllib.parse.urlencode({"text": text, **({"cursor": cursor} if cursor else {})})
        line = http.client.HTTPConnection("127.0.0.1", node.api, timeout=60)
        line.request("GET", f"/v1/search?{query}", headers={"Authorization": f"Bearer {token}"})
        page = json.load(line.getresponse())
        asked += 1
        if page["found"] and first is None:
            first = time.perf_counter() - began
            if text != "wisteria":
                return first, None, asked
        cursor = page["next_cursor"]
    return first, time.perf_counter() - began, asked


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/release/kaiwa", help="the binary")
    parser.add_argument("counts", nargs="*", type=int, default=[100_000], metavar="MESSAGES")
    given = parser.parse_args()
    more = "[limits]\nrate_per_principal = 100000\nburst_per_principal = 100000\n"
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder, more=more).running() as node:
        secret = "a secret for measuring only, of more than 32 bytes"
        key = f'[[key]]\nkid = "bench"\nalgorithm = "HS256"\nsecret = "{secret}"\n[[agent]]\nname = "boss"\nqueues = []\nrole = "supervisor"\n' \
              "channels = { web_chat = { concurrent_max = 1 } }\n"
        tenant = node.with_the_demo(key + CHANNEL)
        node.environment["SECRET"] = secret
        token = node.run("token", "issue", "--tenant", tenant, "--role", "supervisor", "--sub", "boss", "--kid", "bench", "--secret-env", "SECRET").strip()
        known = 0
        for count in given.counts:
            customers = count // EACH
            writers = [threading.Thread(target=write, args=(node, tenant, range(known + at, customers, SENDERS))) for at in range(SENDERS)]
            for one in writers:
                one.start()
            for one in writers:
                one.join()
            known = customers
            time.sleep(5)  # until what is written is on disk
            often, _, _ = search(node, token, "parcel refund")
            first, whole, asked = search(node, token, "wisteria")
            disk = subprocess.run(["du", "-sm", folder], capture_output=True, text=True).stdout.split()[0]
            print(f"{count} messages in {customers} conversations, {disk} MiB on disk: words that are everywhere are found in {1000 * often:.0f} ms, "
                  f"one that is in the oldest alone in {first:.1f} s, by {asked} requests; {count / whole:.0f} messages a second", flush=True)


if __name__ == "__main__":
    main()
