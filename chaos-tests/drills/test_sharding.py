"""Tests adding shards and moving tenants under load. Requires a build with failpoints.

Shards are added with a node down, with every node killed midway, with a node that joins later, with a limited number of
replicas, and after a restore.
"""

from collections import Counter

import pytest

from harness import CommandError, Node, note, until
from harness.load import Customer, create_tenant, plan, start_cluster, stop_and_verify

SHARDS = "/v1/admin/cluster/shards"


def set_failpoint(cluster, name, actions):
    for node in cluster.up:
        node.ask("PUT", f"/v1/admin/failpoints/{name}", {"actions": actions})


def refused(node, command, expected):
    with pytest.raises(CommandError) as refusal:
        node.run(*command.split())
    assert expected in str(refusal.value)


def wait_for_voters(cluster, expected):
    """Waits until shard `i` has `expected[i]` replicas, all of them voters."""

    def is_placed():
        replicas = [
            (node.number, shard)
            for node in cluster.nodes
            for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"]
        ]
        return all(number in shard["voters"] for number, shard in replicas) and Counter(
            shard["shard"] for _, shard in replicas
        ) == dict(enumerate(expected))

    until(f"the shards have {expected} voters", is_placed, 90)


def move(node, shard):
    note(node.run("tenant", "move", "shop", "--to", str(shard)).rstrip())
    assert plan(node)["tenants"]["shop"]["shard"] == shard


def add_with_a_node_down(cluster):
    first, _, third = cluster.nodes
    third.kill()
    note(first.run("cluster", "shards", "2").rstrip())
    move(first, 2)
    third.start()
    wait_for_voters(cluster, [3, 3, 3])
    refused(first, "cluster shards 1", "cannot be removed")
    refused(first, "cluster shards 200", "at most 32")


def kill_all_midway(cluster):
    first = cluster.nodes[0]
    set_failpoint(cluster, "growth::opened", "panic")
    assert first.ask("PUT", SHARDS, {"count": 3}) == {"count": 2, "pending": 1}
    refused(first, "cluster shards 4", "still being created")
    refused(first, "tenant move shop --to 3", "invalid")
    create_tenant(first, "late")
    assert plan(first)["tenants"]["late"]["shard"] == 1, "a pending shard must not receive tenants"
    cluster.kill()
    cluster.start()
    wait_for_voters(cluster, [3, 3, 3, 3])
    until("the shard is ready without another request", lambda: "3 ready" in first.run("cluster", "shards"))


def cancel_and_roll_back(cluster):
    first = cluster.nodes[0]
    set_failpoint(cluster, "moves::copied", "return(hold)")
    first.run("tenant", "move", "shop", "--to", "3", "--no-wait")
    first.run("tenant", "move", "shop", "--cancel", "--no-wait")
    set_failpoint(cluster, "moves::copied", "off")
    refused(first, "tenant move shop", "stays on shard 2")
    first.run("tenant", "placement", "late", "isolated")
    refused(first, "tenant move shop --to 1", "reserved")


def join_and_limit_replicas(cluster):
    first = cluster.nodes[0]
    fourth = Node(cluster.sandbox, 4).start()
    cluster.nodes.append(fourth)
    first.run("cluster", "add-node", "4", fourth.cluster_address)
    wait_for_voters(cluster, [4, 4, 4, 4])
    move(fourth, 3)
    first.run("cluster", "replicas", "3")
    fourth.run("cluster", "shards", "4")
    wait_for_voters(cluster, [4, 3, 3, 3, 3])
    move(first, 4)
    note(first.run("cluster", "moves").rstrip())


def restore_and_grow(cluster, customers, backup):
    first = cluster.nodes[0]
    first.run("cluster", "replicas", "all")
    wait_for_voters(cluster, [4] * 5)
    first.run("backup", "create", backup)
    cluster.kill()
    node = Node(cluster.sandbox, 9)
    node.run("restore", backup, "--config", node.file, node.peer)
    node.start().wait_ready()
    node.run("cluster", "shards", "5")
    move(node, 5)
    for customer in customers:
        customer.nodes = [node]
    note(f"after the restore: {stop_and_verify(customers)}")


def test_shards_are_added_under_load(sandbox):
    cluster = start_cluster(sandbox, shards=1)
    first, backup = cluster.nodes[0], cluster.folder / "backup"
    first.run("cluster", "balance", "--disable")
    customers = [
        Customer(cluster.nodes, token, 2) for name in ("shop", "other") for token in create_tenant(first, name, 2)
    ]
    # The later backup is incremental for the first shards, and full for the added ones.
    first.run("backup", "create", backup)
    for step in (add_with_a_node_down, kill_all_midway, cancel_and_roll_back, join_and_limit_replicas):
        step(cluster)
        note(f"{step.__name__}: passed")
    note(stop_and_verify(customers))
    restore_and_grow(cluster, customers, backup)
