#!/usr/bin/env python3
"""What customers cost that are known and not here: tells a node of so many, and prints its memory, its disk and how long it takes to find one.

    python3 benches/customers.py [--kaiwa PATH] [COUNT …]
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
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "chaos-tests/counterparts"))
from node import ROOT, Node

AT_ONCE = 500
SENDERS = 4


def customer(number):
    address = {"channel": "email", "address": f"c{number}@example.org"}
    return {"customer": f"customer-{number:08}", "update": {"fields": {"plan": f"plan {number % 7}"}, "add_addresses": [address]}}


def send(node, path, numbers):
    line = http.client.HTTPConnection(node.admin.removeprefix("http://"), timeout=60)
    for first in numbers:
        body = json.dumps({"customers": [customer(number) for number in range(first, first + AT_ONCE)]})
        line.request("POST", path, body, {"X-Api-Key": node.key, "Content-Type": "application/json"})
        answer = line.getresponse()
        said = answer.read()
        assert answer.status == 200, said


def find(node, path, count):
    """Milliseconds that it takes to read one: median, and 99th of a hundred."""
    took = []
    for _ in range(200):
        number, began = random.randrange(count), time.perf_counter()
        found = node.ask("GET", f"{path}/customer-{number:08}")
        took.append(1000 * (time.perf_counter() - began))
        assert found["fields"]["plan"] == f"plan {number % 7}", found
    took.sort()
    return took[100], took[197]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/release/kaiwa", help="the binary")
    parser.add_argument("counts", nargs="*", type=int, default=[100_000, 3_000_000], metavar="COUNT")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        tenant = f"/v1/admin/tenants/{node.with_the_demo()}"
        field = {"kind": "customer_field", "name": "plan", "resource": {}}
        node.ask("POST", f"{tenant}/resources", {"changes": [field]})
        process = subprocess.run(["pgrep", "-f", str(node.file)], capture_output=True, text=True).stdout.split()[0]
        known = 0
        for count in given.counts:
            lists = [range(known + AT_ONCE * at, count, AT_ONCE * SENDERS) for at in range(SENDERS)]
            senders = [threading.Thread(target=send, args=(node, f"{tenant}/contacts", numbers)) for numbers in lists]
            for one in senders:
                one.start()
            for one in senders:
                one.join()
            known = count
            time.sleep(20)  # until what is written is on disk, and no longer in memory for that
            memory = int(Path(f"/proc/{process}/statm").read_text().split()[1]) * 4096 >> 20
            disk = subprocess.run(["du", "-sm", folder], capture_output=True, text=True).stdout.split()[0]
            half, most = find(node, f"{tenant}/contacts", count)
            print(f"{count} customers: {memory} MiB of memory, {disk} MiB on disk; to find one {half:.1f} ms, p99 {most:.1f} ms", flush=True)


if __name__ == "__main__":
    main()
