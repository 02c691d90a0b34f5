#!/usr/bin/env python3
"""Floods a shard from one tenant, and checks that it is throttled, isolated on a new shard, and released once it has nobody
to slow down. Prints the latency of its neighbors in each phase. They connect to a different node than the flood does.

    cargo xtask suite ops flood
"""

import multiprocessing
import time

from cluster import until
from tenant_load import Customer, argument_parser, create_tenant, plan, running, stop_and_verify

FLOODERS = 64
# The time for the queues of one phase to drain before the next is measured.
SETTLE_S = 2
# The length of each compared phase. Each must include an update of the search index, which waits for about 35 seconds.
PHASE_S = 37
# The time in which the neighbors' new conversations are first indexed.
WARM_UP_S = 3


def flood(nodes, tokens, floor, start, stop, acknowledged):
    """Runs in its own process, so that the neighbors' clients do not wait for its interpreter lock."""
    start.wait()
    flooders = [Customer(nodes, token) for token in tokens]
    while not stop.wait(0.2):
        acknowledged.value = sum(len(one.acks) for one in flooders)
    print("flood:", stop_and_verify(flooders), flush=True)
    # A command is rejected only if more than a second's worth is waiting.
    assert floor * 2 > FLOODERS or any(one.errors["tenant_throttled"] for one in flooders)


def measure(phase, neighbors, acknowledged, seconds):
    time.sleep(SETTLE_S)
    start, before = time.monotonic(), acknowledged.value
    time.sleep(seconds)
    latencies = sorted(latency * 1000 for one in neighbors for at, latency in list(one.acks) if at >= start)
    rate = (acknowledged.value - before) / seconds
    p50, p99 = (latencies[len(latencies) * percent // 100] for percent in (50, 99))
    print(f"{phase}: neighbors' p50 {p50:.1f} ms, p99 {p99:.1f} ms ({len(latencies)} messages), flood {rate:.0f}/s", flush=True)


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
        processes = multiprocessing.get_context("fork")
        begin, stop, acknowledged = processes.Event(), processes.Event(), processes.Value("q")
        flooder = processes.Process(target=flood, args=(cluster.nodes[1:], tokens, int(given.throttle_above), begin, stop, acknowledged), daemon=True)
        flooder.start()
        neighbors = [Customer([first], token, given.rate / len(quiet)) for token in quiet]
        time.sleep(WARM_UP_S)
        measure("no flood", neighbors, acknowledged, PHASE_S)
        begin.set()
        measure("throttling off", neighbors, acknowledged, 5)
        assert not noisy()["throttled_to"]

        first.run("cluster", "balance", "--throttle-above", given.throttle_above)
        start = time.monotonic()
        until("the flood is throttled", lambda: noisy()["throttled_to"])
        print(f"throttled after {time.monotonic() - start:.1f} s", flush=True)
        time.sleep(SETTLE_S)
        measure("throttled", neighbors, acknowledged, PHASE_S)
        print(first.run("cluster", "balance"), flush=True)

        until("the tenant is isolated", lambda: any(move["phase"] == "completed" for move in first.ask("GET", "/v1/admin/cluster/moves")["moves"]), 120)
        print(f"isolated after {time.monotonic() - start:.0f} s", flush=True)
        measure("isolated", neighbors, acknowledged, PHASE_S)
        assert (noisy()["mode"], noisy()["shard"]) == ("isolated", 2)
        assert noisy()["throttled_to"], "the shards share their CPUs, so the limit must stay"
        print(first.run("cluster", "moves"), stop_and_verify(neighbors), sep="", flush=True)
        assert not any(one.errors["tenant_throttled"] for one in neighbors)

        until("a tenant without active neighbors is released", lambda: not noisy()["throttled_to"])
        stop.set()
        flooder.join()
        assert flooder.exitcode == 0


if __name__ == "__main__":
    main()
