"""Normal operation, planned switchovers, and outages that need no promotion."""

import statistics
import time

import pytest

from drills.sites.deployment import LEASE_S, Customer, eventually
from drills.sites.wan import ROUND_TRIP_S
from harness import note

pytestmark = pytest.mark.isolated


def latencies(deployment, node):
    customer = Customer(deployment, [node])
    for _ in range(40):
        customer.say()
        # Each message is measured on an idle log.
        time.sleep(0.05)
    times = [ack.acknowledged - ack.sent for ack in customer.ledger]
    fastest, median = min(times) * 1000, statistics.median(times) * 1000
    note(f"acknowledgment through {node.site}: fastest {fastest:.0f} ms, median {median:.0f} ms")
    return times


def test_commits_stay_local(deployment):
    """The active site commits without the standby or without the witness, and reports the lag."""
    east = deployment.east[0]
    assert min(latencies(deployment, east)) < ROUND_TRIP_S <= min(latencies(deployment, deployment.west[0]))
    customer = Customer(deployment, deployment.east).start()
    deployment.wan.cut("west")
    eventually(
        "the lag outgrows a lease", lambda: any(shard["lag_ms"] > 1500 * LEASE_S for shard in east.sites()["shards"])
    )
    customer.wait_for_acks()
    assert "node 4 is unreachable" in east.attempt("site", "status")
    deployment.wan.heal()
    deployment.wait_healthy()
    deployment.witness.kill()
    # The site must outlast the witness's last lease.
    time.sleep(1.5 * LEASE_S)
    customer.wait_for_acks()
    assert "witness is unreachable" in east.attempt("site", "status")
    deployment.wan.cut("west")
    eventually("a site without both stops", lambda: not any(node.sites()["serving"] for node in deployment.east))
    deployment.repair()
    customer.wait_for_acks()
    customer.audit(deployment.nodes)


@pytest.mark.deployment(witness=False, size=1)
def test_short_heartbeat_is_reported(deployment):
    """A heartbeat interval below the round trip causes a warning, and replication continues."""
    deployment.reconfigure(KAIWA_CLUSTER__HEARTBEAT_MS="50")
    customer = Customer(deployment).start()
    eventually("the warning", lambda: "set `cluster.heartbeat_ms`" in deployment.east[0].log())
    customer.audit(deployment.nodes)


def test_switchover(deployment):
    """A switchover and the way back lose nothing, and clients are sent to the active site."""
    customers = [Customer(deployment).start() for _ in range(3)]
    assert "site_available" in deployment.west[0].attempt("site", "promote", "--accept-data-loss", "--confirm-down")
    assert "no node at site" in deployment.west[0].attempt("site", "switchover", "north")
    for old, new in [(deployment.east, deployment.west), (deployment.west, deployment.east)]:
        with old[0].connect(customers[0].token) as link:
            assert len(link.frames[0]["nodes"]) == len(deployment.nodes)
            began = time.time()
            old[0].run("site", "switchover", new[0].site)
            took = time.time() - began
            deployment.wait_healthy(new[0].site)
            urls = eventually(
                "a `drain` frame", lambda: [frame["url"] for frame in link.frames if frame["type"] == "drain"]
            )
            assert new[0].host in urls[0], urls
        for customer in customers:
            customer.wait_for_acks()
            customer.audit(deployment.nodes)
        slowest = max(customer.longest_pause(began) for customer in customers)
        note(f"to {new[0].site} in {took:.1f} s, slowest acknowledgment {slowest:.1f} s")


@pytest.mark.deployment(witness=False, size=1)
def test_drained_standby_is_refused(deployment):
    """A switchover to a drained site is refused until the drain is canceled."""
    east, west = deployment.nodes
    west.run("cluster", "drain", "--delay", "1s", "--period", "1s")
    eventually("the drain is known", lambda: east.get("/v1/admin/cluster/status").get("draining") == [west.number])
    assert "drain --cancel" in east.attempt("site", "switchover", "west")
    eventually("the active site still serves", lambda: east.get("/readyz/active"))
    west.run("cluster", "drain", "--cancel")
    east.insist("site", "switchover", "west")
    deployment.wait_healthy("west")


@pytest.mark.deployment(witness=False, stretched=True)
def test_three_sites_lose_nothing(deployment):
    """With a voter at each of three sites, commits take a round trip, and losing a site needs no operator."""
    deployment.east[0].insist("cluster", "transfer-leader", str(deployment.shard), "1")
    assert min(latencies(deployment, deployment.east[0])) >= ROUND_TRIP_S
    customer = Customer(deployment).start()
    deployment.wan.cut("east")
    deployment.kill("east")
    customer.wait_for_acks()
    customer.audit(deployment.nodes[1:])
