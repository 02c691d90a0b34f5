#!/usr/bin/env python3
"""Floods a shard from one tenant, and checks that it is throttled, isolated on a new shard and then released. Prints the
latency of its neighbors in each phase. They connect to a different node than the flood does.

    cargo xtask suite ops flood
"""

import time

from cluster import until
from tenant_load import Customer, argument_parser, create_tenant, plan, running, stop_and_verify

FLOODERS = 64
# The time for the queues of one phase to drain before the next is measured.
SETTLE_S = 5


def measure(phase, neighbors, flooders, seconds):
    time.sleep(SETTLE_S)
    start = time.monotonic()
    time.sleep(seconds)
    latencies = sorted(latency * 1000 for one in neighbors for at, latency in list(one.acks) if at >= start)
    flood = sum(at >= start for one in flooders for at, _ in list(one.acks)) / seconds
    p50, p99 = (latencies[len(latencies) * percent // 100] for percent in (50, 99))
    print(f"{phase}: neighbors' p50 {p50:.1f} ms, p99 {p99:.1f} ms ({len(latencies)} messages), flood {flood:.0f}/s", flush=True)


def main():
    parser = argument_parser(__doc__)
    parser.add_argument("--throttle-above", default="15", help="the balancer's setting; the default suits a debug build")
    parser.add_argument("--rate", type=float, default=20, help="messages per second of all neighbors together")
    given = parser.parse_args()
    with running(given.kaiwa, shards=1) as cluster:
        first = cluster.nodes[0]

        def noisy():
            tenants = plan(first)["tenants"]
            found = tenants.pop("noisy")
            assert not any(one["throttled_to"] for one in tenants.values()), tenants
            return found

        first.run("cluster", "balance", "--throttle-above", "0", "--move-above", "0")
        tokens = create_tenant(first, "noisy", FLOODERS)
        quiet = [token for number in range(5) for token in create_tenant(first, f"neighbor-{number}", 4)]
        neighbors = [Customer([first], token, given.rate / len(quiet)) for token in quiet]
        measure("no flood", neighbors, [], 30)
        flooders = [Customer(cluster.nodes[1:], token) for token in tokens]
        measure("throttling off", neighbors, flooders, 10)
        assert not noisy()["throttled_to"]

        first.run("cluster", "balance", "--throttle-above", given.throttle_above)
        start = time.monotonic()
        until("the flood is throttled", lambda: noisy()["throttled_to"])
        print(f"throttled after {time.monotonic() - start:.1f} s", flush=True)
        time.sleep(SETTLE_S)
        measure("throttled", neighbors, flooders, 40)
        print(first.run("cluster", "balance"), flush=True)

        until("the tenant is isolated and released", lambda: (one := noisy())["shard"] == 2 and not one["throttled_to"], 120)
        print(f"isolated after {time.monotonic() - start:.0f} s", flush=True)
        measure("isolated", neighbors, flooders, 10)
        assert (noisy()["mode"], noisy()["throttled_to"]) == ("isolated", None)
        print(first.run("cluster", "moves"), stop_and_verify(neighbors + flooders), sep="")
        assert not any(one.errors["tenant_throttled"] for one in neighbors)
        # A command is rejected only if more than a second's worth is waiting.
        assert int(given.throttle_above) * 2 > FLOODERS or any(one.errors["tenant_throttled"] for one in flooders)


if __name__ == "__main__":
    main()
