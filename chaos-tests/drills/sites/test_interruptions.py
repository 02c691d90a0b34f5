"""Kills and partitions during a switchover, a promotion and a rejoin.

Each fault strikes once the status API shows a given step.
"""

import time

import pytest

from drills.sites.deployment import LEASE_S, PATIENCE_S, Customer, eventually, start
from harness import note, until

pytestmark = pytest.mark.isolated


def replicas(node):
    return node.get("/v1/admin/cluster/status").get("shards", [])


def moved(deployment, field):
    """Returns the shards whose `leader` or `voters` include a node of the standby."""
    west = {node.number for node in deployment.west}
    return {
        one["shard"]
        for one in replicas(deployment.west[1])
        if west & set(one["voters"] if field == "voters" else [one["leader"]])
    }


SWITCHOVER_STEPS = {
    "first_voters": lambda deployment: moved(deployment, "voters"),
    "first_leader": lambda deployment: moved(deployment, "leader"),
    "metadata_voters": lambda deployment: 0 in moved(deployment, "voters"),
}
PROMOTION_STEPS = {
    "closed": lambda deployment: deployment.west[1].sites().get("role") == "promoting",
    "lease_wait": lambda deployment: PROMOTION_STEPS["closed"](deployment) and not time.sleep(LEASE_S / 2),
    "decided": lambda deployment: any(node.sites().get("last_promotion") for node in deployment.west),
}
REJOIN_STEPS = {"set_aside": lambda deployment: any(deployment.folder.glob("data-*/diverged-*"))}
FAULTS = {
    "kill_coordinator": lambda deployment: deployment.west[0].kill(),
    "kill_standby": lambda deployment: deployment.kill("west"),
    "kill_active": lambda deployment: deployment.kill("east"),
    "kill_witness": lambda deployment: deployment.witness.kill(),
    "partition": lambda deployment: deployment.wan.cut("west"),
}


def interrupt(deployment, words, has_reached, fault):
    node = deployment.west[0]
    command = deployment.sandbox.spawn("interrupted", node.kaiwa, "site", *words, env=node.environment)
    until("the step is reached", lambda: has_reached(deployment), PATIENCE_S, interval_s=0.01)
    if not command.is_running:
        note("the command had already returned")
    FAULTS[fault](deployment)
    # The fault lasts until every lease has expired.
    time.sleep(LEASE_S)
    command.stop()


def cases(steps, faults, witness=True):
    """Returns the parameters `step` and `fault` for every combination."""
    suffix, mark = "" if witness else "_no_witness", pytest.mark.deployment(witness=witness)
    return [pytest.param(step, fault, id=f"{step}_{fault}{suffix}", marks=mark) for step in steps for fault in faults]


@pytest.mark.parametrize(
    ("step", "fault"),
    [
        *cases(SWITCHOVER_STEPS, ["kill_coordinator", "partition"]),
        *cases(SWITCHOVER_STEPS, ["kill_active"], witness=False),
    ],
)
def test_interrupted_switchover(deployment, step, fault):
    """An interrupted switchover loses nothing, and repeating it finishes it."""
    customers = [Customer(deployment, nodes).start() for nodes in (deployment.east, deployment.west)]
    interrupt(deployment, ["switchover", "west"], SWITCHOVER_STEPS[step], fault)
    deployment.repair()
    deployment.west[1].insist("site", "switchover", "west")
    deployment.wait_healthy("west")
    for customer in customers:
        customer.wait_for_acks()
        customer.audit(deployment.nodes)


@pytest.mark.parametrize(
    ("step", "fault"),
    [
        *cases(PROMOTION_STEPS, ["kill_coordinator", "partition"]),
        *cases(["lease_wait"], ["kill_witness"]),
        *cases(["closed", "decided"], ["kill_standby"], witness=False),
    ],
)
def test_interrupted_promotion(deployment, step, fault):
    """An interrupted promotion can be repeated, and loses only what it reports."""
    customer, flags = Customer(deployment).start(), [] if deployment.witness else ["--confirm-down"]
    deployment.wan.cut("east")
    customer.wait_for_acks(2)
    deployment.kill("east")
    dead = time.time() + 1
    interrupt(deployment, ["promote", "--accept-data-loss", *flags], PROMOTION_STEPS[step], fault)
    deployment.wan.heal()
    start(deployment.processes[len(deployment.east) :])
    for node in deployment.west:
        eventually("the node restarts", node.sites)
    point = deployment.promote("west", *flags)
    customer.wait_for_acks()
    deployment.rejoin("west")
    assert customer.audit(deployment.nodes, (point, dead))


@pytest.mark.parametrize(("step", "fault"), cases(REJOIN_STEPS, ["kill_active", "partition"]))
def test_interrupted_rejoin(deployment, step, fault):
    """An interrupted rejoin resumes by itself or when it is repeated."""
    customer = Customer(deployment, deployment.west)
    deployment.kill("east")
    deployment.promote("west")
    customer.start()
    deployment.repair()
    eventually(
        "the old site is fenced",
        lambda: [node["role"] for node in deployment.west[0].sites()["nodes"]].count("fenced") == 3,
    )
    interrupt(deployment, ["rejoin"], REJOIN_STEPS[step], fault)
    deployment.repair()
    deployment.west[0].insist("site", "rejoin")
    deployment.wait_healthy("west")
    customer.wait_for_acks()
    customer.audit(deployment.nodes)


def test_rejoin_names_the_nodes_that_it_cannot_reach(deployment):
    deployment.kill("east")
    deployment.promote("west")
    start(deployment.east[:2])
    node = deployment.west[0]
    command = deployment.sandbox.spawn("rejoin", node.kaiwa, "site", "rejoin", env=node.environment)
    assert command.wait(PATIENCE_S) == 0, command.output()
    assert "nodes {1, 2} have rejoined" in command.output()
    assert "warning: node 3 is unreachable" in command.output()
