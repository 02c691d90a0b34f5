"""Measures the cost of stored contacts: fills a node, and prints its memory, disk usage and lookup time."""

import argparse
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import ROOT, Connection, Node, Sandbox

AT_ONCE = 500
SENDERS = 4


def customer(number):
    address = {"channel": "email", "address": f"c{number}@example.org"}
    return {
        "customer": f"customer-{number:08}",
        "update": {"fields": {"plan": f"plan {number % 7}"}, "add_addresses": [address]},
    }


def send(node, path, numbers):
    with Connection(node.admin_url, timeout_s=60) as connection:
        for first in numbers:
            body = {"customers": [customer(number) for number in range(first, first + AT_ONCE)]}
            response = connection.request("POST", path, body=body, headers={"X-Api-Key": node.key})
            assert response.status == 200, response


def find(node, path, count):
    """Returns the median and the 99th percentile of the time to read a contact, in milliseconds."""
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
    with Sandbox(given.kaiwa) as sandbox:
        node = Node(sandbox).start().init()
        tenant = f"/v1/admin/tenants/{node.load_sample_tenant()}"
        field = {"kind": "customer_field", "name": "plan", "resource": {}}
        node.ask("POST", f"{tenant}/resources", {"changes": [field]})
        known = 0
        for count in given.counts:
            lists = [range(known + AT_ONCE * at, count, AT_ONCE * SENDERS) for at in range(SENDERS)]
            with ThreadPoolExecutor(SENDERS) as pool:
                list(pool.map(lambda numbers: send(node, f"{tenant}/contacts", numbers), lists))
            known = count
            # Lets the node flush its write buffers, which would count as memory.
            time.sleep(20)
            memory = int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[1]) * 4096 >> 20
            disk = subprocess.run(["du", "-sm", sandbox.folder], capture_output=True, text=True).stdout.split()[0]
            p50, p99 = find(node, f"{tenant}/contacts", count)
            print(
                f"{count} contacts: {memory} MiB of memory, {disk} MiB on disk; "
                f"lookup p50 {p50:.1f} ms, p99 {p99:.1f} ms",
                flush=True,
            )


if __name__ == "__main__":
    main()
