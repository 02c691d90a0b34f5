"""Measures search in a long history.

Fills a node with messages, in conversations of ten. Then searches for common words, and for a word that occurs only in
the oldest conversation.
"""

import argparse
import random
import subprocess
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import ROOT, Connection, Node, Sandbox, request

EACH = 10
SENDERS = 8
WORDS = """
order parcel invoice blue red late broken return refund size colour please thanks when where my
the is not arrived number street
""".split()
SECRET = "a secret for measuring only, of more than 32 bytes"
SUPERVISOR = f"""
[[key]]
kid = "bench"
algorithm = "HS256"
secret = "{SECRET}"
[[agent]]
name = "boss"
queues = []
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
"""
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
    words, path = random.Random(customers.start), f"/v1/channels/{tenant}/bench"
    with Connection(node.api_url, timeout_s=60) as connection:
        for customer in customers:
            for number in range(EACH):
                text = " ".join(words.choices(WORDS, k=34)) + (" wisteria" if customer == 0 else "")
                body = {"id": f"{customer}-{number}", "from": f"c{customer}", "text": text}
                response = connection.request("POST", path, body=body, headers={"x-key": "the-gateway-secret"})
                assert response.status == 200, response


def search(node, token, text):
    """Returns the seconds until the first hit and until the last page, and the number of requests."""
    began, first, asked, cursor = time.perf_counter(), None, 0, ""
    while cursor is not None:
        query = urllib.parse.urlencode({"text": text, **({"cursor": cursor} if cursor else {})})
        page = request("GET", f"{node.api_url}/v1/search?{query}", token, timeout_s=60)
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
    with Sandbox(given.kaiwa) as sandbox:
        sandbox.lift_rate_limits()
        node = Node(sandbox).start().init()
        tenant = node.load_sample_tenant(SUPERVISOR + CHANNEL)
        signed = ["--role", "supervisor", "--sub", "boss", "--kid", "bench", "--secret-env", "SECRET"]
        token = node.run("token", "issue", "--tenant", tenant, *signed, SECRET=SECRET).strip()
        known = 0
        for count in given.counts:
            customers = count // EACH
            with ThreadPoolExecutor(SENDERS) as pool:
                list(pool.map(lambda at: write(node, tenant, range(known + at, customers, SENDERS)), range(SENDERS)))
            known = customers
            # Lets the node flush its write buffers.
            time.sleep(5)
            often, _, _ = search(node, token, "parcel refund")
            first, whole, asked = search(node, token, "wisteria")
            disk = subprocess.run(["du", "-sm", sandbox.folder], capture_output=True, text=True).stdout.split()[0]
            print(
                f"{count} messages in {customers} conversations, {disk} MiB on disk: "
                f"common words in {1000 * often:.0f} ms, a word of the oldest conversation in {first:.1f} s "
                f"and {asked} requests; {count / whole:.0f} messages per second",
                flush=True,
            )


if __name__ == "__main__":
    main()
