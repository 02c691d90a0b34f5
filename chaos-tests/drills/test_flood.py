"""Floods a shard from one tenant, and reports the latency of its neighbors in each phase.

The neighbors connect to a different node than the flood does. Parameters:

- `throttle_above`: the balancer's setting. The default suits a debug build.
- `rate`: the messages per second of all neighbors together.
"""

import multiprocessing
import time
from types import SimpleNamespace

from harness import note, until
from harness.load import Customer, create_tenant, plan, start_cluster, stop_and_verify

FLOODERS = 64
# The time for the queues of one phase to drain before the next is measured.
SETTLE_S = 2
# The length of each compared phase. Each must include an update of the search index, which waits for about 35 seconds.
PHASE_S = 37
# The time in which the neighbors' new conversations are first indexed.
WARM_UP_S = 3


def flood(urls, tokens, start, stop, acknowledged, rejected):
    """Runs in its own process, so that the neighbors' clients do not wait for its interpreter lock."""
    while not start.wait(0.2):
        if not multiprocessing.parent_process().is_alive():
            return
    nodes = [SimpleNamespace(api_url=url) for url in urls]
    flooders = [Customer(nodes, token) for token in tokens]
    while not stop.wait(0.2) and multiprocessing.parent_process().is_alive():
        acknowledged.value = sum(len(one.acks) for one in flooders)
    note(f"flood: {stop_and_verify(flooders)}")
    rejected.value = sum(one.errors["tenant_throttled"] for one in flooders)


def measure(phase, neighbors, acknowledged, seconds):
    """Lets the load run for `seconds`, reports the latencies in that time, and returns the flood's rate."""
    time.sleep(SETTLE_S)
    start, before = time.monotonic(), acknowledged.value
    time.sleep(seconds)
    latencies = sorted(latency * 1000 for one in neighbors for at, latency in list(one.acks) if at >= start)
    rate = (acknowledged.value - before) / seconds
    p50, p99 = (latencies[len(latencies) * percent // 100] for percent in (50, 99))
    note(f"{phase}: neighbors' p50 {p50:.1f} ms, p99 {p99:.1f} ms ({len(latencies)} messages), flood {rate:.0f}/s")
    return rate


def test_flooding_tenant_is_throttled_isolated_and_released(sandbox, parameter):
    throttle_above, rate = parameter("throttle_above", 15), parameter("rate", 20.0)
    cluster = start_cluster(sandbox, shards=1)
    first = cluster.nodes[0]

    def noisy():
        tenants = plan(first)["tenants"]
        found = tenants.pop("noisy")
        assert not any(one["throttled_to"] for one in tenants.values()), tenants
        return found

    first.run("cluster", "balance", "--throttle-above", "0", "--move-above", "0")
    tokens = create_tenant(first, "noisy", FLOODERS)
    quiet = [token for number in range(5) for token in create_tenant(first, f"neighbor-{number}", 4)]
    # A forked process would inherit the pipes that stop the nodes when this process dies.
    processes = multiprocessing.get_context("spawn")
    begin, stop = processes.Event(), processes.Event()
    acknowledged, rejected = processes.Value("q"), processes.Value("q")
    flooder = processes.Process(
        target=flood,
        args=([node.api_url for node in cluster.nodes[1:]], tokens, begin, stop, acknowledged, rejected),
        daemon=True,
    )
    flooder.start()
    sandbox.callback(flooder.kill)
    neighbors = [Customer([first], token, rate / len(quiet)) for token in quiet]
    time.sleep(WARM_UP_S)
    measure("no flood", neighbors, acknowledged, PHASE_S)
    begin.set()
    unthrottled = measure("throttling off", neighbors, acknowledged, 5)
    assert not noisy()["throttled_to"]

    first.run("cluster", "balance", "--throttle-above", throttle_above)
    start = time.monotonic()
    until("the flood is throttled", lambda: noisy()["throttled_to"])
    note(f"throttled after {time.monotonic() - start:.1f} s")
    time.sleep(SETTLE_S)
    throttled = measure("throttled", neighbors, acknowledged, PHASE_S)
    assert throttled < unthrottled
    note(first.run("cluster", "balance"))

    until(
        "the tenant is isolated",
        lambda: any(move["phase"] == "completed" for move in first.ask("GET", "/v1/admin/cluster/moves")["moves"]),
        120,
    )
    note(f"isolated after {time.monotonic() - start:.0f} s")
    measure("isolated", neighbors, acknowledged, PHASE_S)
    assert (noisy()["mode"], noisy()["shard"]) == ("isolated", 2)
    assert noisy()["throttled_to"], "the shards share their CPUs, so the limit must stay"
    note(first.run("cluster", "moves") + stop_and_verify(neighbors))
    assert not any(one.errors["tenant_throttled"] for one in neighbors)

    until("a tenant without active neighbors is released", lambda: not noisy()["throttled_to"])
    stop.set()
    flooder.join()
    assert flooder.exitcode == 0
    # A command is rejected only if more than a second's worth is waiting. The limit settles at what the neighbors
    # tolerate, which is far above `throttle_above` in a release build.
    assert throttled * 2 > FLOODERS or rejected.value
