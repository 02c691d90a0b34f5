"""Tests the leader balancer on three nodes under load.

Covers the dry run, the off switch across `kill -9`, transfers by load and by zone, and the placement of new tenants.
Every acknowledged message must be stored once and in order.
"""

import copy
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from harness import ContactCenter, HttpError, note, until

WRITERS_PER_TENANT = 6
WRITE_INTERVAL_S = 0.2
# The balancer waits for 30 stable seconds, and checks every 5.
TRANSFER_DUE_S = 42


def write(cluster, token, stop):
    """Sends messages until `stop` is set, checks the transcript, and returns the number of messages."""
    sent = ["0"]
    started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "0"}}, token)
    conversation = started["receipt"]["conversation"]
    while not stop.is_set():
        due = time.monotonic() + WRITE_INTERVAL_S
        sent.append(str(len(sent)))
        cluster.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": sent[-1]}}, token)
        stop.wait(due - time.monotonic())
    contents = [entry["content"] for entry in cluster.entries(conversation, token)]
    assert [one["body"]["text"] for one in contents if one["kind"] == "message"] == sent, conversation
    return len(sent)


def check_balancing(cluster, writers):
    first = cluster.nodes[0]

    def plan():
        for writer in writers:
            if writer.done():
                writer.result()
        return first.ask("GET", "/v1/admin/cluster/balance")

    def leaders():
        return {shard["shard"]: shard["leader"] for shard in plan()["shards"]}

    def arrange(wanted):
        def is_arranged():
            wrong = wanted.items() - leaders().items()
            for shard, node in wrong:
                with suppress(HttpError):
                    first.ask("POST", f"/v1/admin/cluster/shards/{shard}/leader", {"node": node})
            return not wrong

        until("the leaders are arranged", is_arranged)

    # Even by count, but node 1 leads both busy shards.
    skewed = {0: 2, 1: 1, 2: 1, 3: 2, 4: 3}
    arrange(skewed)
    cluster.node(2).kill()
    until("the metadata shard fails over", lambda: leaders().get(0) in (1, 3))
    # Either survivor may win the elections. If node 3 wins both, the cluster is already balanced.
    arrange(skewed | {0: 1, 3: 1})
    until("planning continues without node 2", lambda: any(one["to"] == 3 for one in plan()["transfers"]))
    assert all(one["to"] != 2 for one in plan()["transfers"]), plan()
    cluster.node(2).start()
    until("node 2 catches up", lambda: all(2 in shard["eligible"] for shard in plan()["shards"]))
    arrange(skewed)
    # No leader may move in the time that an enabled balancer would need.
    due = time.monotonic() + TRANSFER_DUE_S
    while time.monotonic() < due:
        assert leaders().items() <= skewed.items(), f"a leader moved while the balancer was off: {plan()}"
        time.sleep(1)
    assert not any(node.ask("GET", "/v1/admin/cluster/balance")["enabled"] for node in cluster.nodes)
    note(first.run("cluster", "balance"))
    until(
        "the plan moves a busy shard",
        lambda: any(one["reason"] == "load" and one["from"] == 1 for one in plan()["transfers"]),
    )

    first.run("cluster", "balance", "--enable")
    until(
        "a busy shard moves and cools down",
        lambda: any(one["shard"] in (1, 2) and one["leader"] != 1 and one["cooldown_s"] for one in plan()["shards"]),
        60,
    )

    first.run("cluster", "balance", "--prefer-zone", "zone-1")
    for number in (1, 2, 3):
        first.ask("PUT", f"/v1/admin/tenants/ten_{number:032x}", {"name": f"New {number}"})
    # By count alone, the third tenant would be on shard 1.
    placed = sorted(tenant["shard"] for tenant in first.ask("GET", "/v1/admin/tenants")["tenants"])
    assert placed == [1, 2, 3, 3, 4], placed
    until("a leader enters the preferred zone", lambda: list(leaders().values()).count(1) > 1, 60)


def check_draining(cluster):
    first, _, third = cluster.nodes
    first.run("cluster", "balance", "--prefer-zone", "zone-3")
    third.ask("POST", "/v1/admin/node/drain", {"force": True})

    def is_excluded():
        plan = json.loads(first.run("cluster", "balance", "--json"))
        is_reported = any({"node": 3, "reason": "draining"} in shard["excluded"] for shard in plan["shards"])
        return is_reported and not plan["blocked_by"] and all(transfer["to"] != 3 for transfer in plan["transfers"])

    until("the draining node is excluded", is_excluded)


def add_tenant(cluster):
    """Loads a second tenant, and returns a view of the cluster that issues its tokens."""
    other = copy.copy(cluster)
    other.file = cluster.file.replace('name = "Shop"', 'name = "Other"')
    other.load("")
    (other.tenant,) = [
        one["id"] for one in cluster.nodes[0].ask("GET", "/v1/admin/tenants")["tenants"] if one["shard"] == 2
    ]
    return other


def test_leaders_are_balanced_under_load(sandbox):
    sandbox.tolerate_overload()
    cluster, stop = ContactCenter(sandbox), threading.Event()
    for node in cluster.nodes:
        node.environment["KAIWA_NODE__ZONE"] = f"zone-{node.number}"
    cluster.open("web_chat")
    cluster.nodes[0].run("cluster", "balance", "--disable")
    tenants = [cluster, add_tenant(cluster)]
    tokens = [
        tenant.token("customer", f"writer-{number}") for tenant in tenants for number in range(WRITERS_PER_TENANT)
    ]
    with ThreadPoolExecutor(len(tokens)) as pool:
        writers = [pool.submit(write, cluster, token, stop) for token in tokens]
        try:
            check_balancing(cluster, writers)
        finally:
            stop.set()
    note(f"{sum(writer.result() for writer in writers)} messages were stored once and in order")
    check_draining(cluster)
