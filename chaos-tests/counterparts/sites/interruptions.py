"""Kills and partitions during a switchover, a promotion and a rejoin. Each case strikes once the status API shows a given step."""

import subprocess
import time

from clients import require, within
from deployment import LEASE_S, PATIENCE_S, Customer, case, eventually, note


def replicas(node):
    return node.get("/v1/admin/cluster/status").get("shards", [])


def moved(deployment, field):
    """Returns the shards whose `leader` or `voters` include a node of the standby."""
    west = {node.number for node in deployment.west}
    return {one["shard"] for one in replicas(deployment.west[1]) if west & set(one["voters"] if field == "voters" else [one["leader"]])}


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
FAULTS = {
    "kill_coordinator": lambda deployment: deployment.west[0].kill(),
    "kill_standby": lambda deployment: deployment.kill("west"),
    "kill_active": lambda deployment: deployment.kill("east"),
    "kill_witness": lambda deployment: deployment.witness.kill(),
    "partition": lambda deployment: deployment.wan.cut("west"),
}


def interrupt(deployment, words, has_reached, fault):
    node = deployment.west[0]
    with subprocess.Popen([node.kaiwa, "site", *words], env=node.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as command:
        try:
            require(within(PATIENCE_S, lambda: has_reached(deployment), 0.01), "the step was not reached")
            if command.poll() is not None:
                note("the command had already returned")
            FAULTS[fault](deployment)
            time.sleep(LEASE_S)
        finally:
            command.kill()


def switchover(deployment, step, fault):
    """An interrupted switchover loses nothing, and repeating it finishes it."""
    customers = [Customer(deployment, nodes).start() for nodes in (deployment.east, deployment.west)]
    interrupt(deployment, ["switchover", "west"], SWITCHOVER_STEPS[step], fault)
    deployment.repair()
    deployment.west[1].insist("site", "switchover", "west")
    deployment.wait_healthy("west")
    for customer in customers:
        customer.wait_for_acks()
        customer.audit(deployment.nodes)


def promotion(deployment, step, fault):
    """An interrupted promotion can be repeated, and loses only what it reports."""
    customer, flags = Customer(deployment).start(), [] if deployment.witness else ["--confirm-down"]
    deployment.wan.cut("east")
    customer.wait_for_acks(2)
    deployment.kill("east")
    dead = time.time() + 1
    interrupt(deployment, ["promote", "--accept-data-loss", *flags], PROMOTION_STEPS[step], fault)
    deployment.wan.heal()
    for node in deployment.processes[len(deployment.east) :]:
        node.start()
    for node in deployment.west:
        eventually("the node restarts", node.sites)
    point = deployment.promote("west", *flags)
    customer.wait_for_acks()
    deployment.rejoin("west")
    assert customer.audit(deployment.nodes, (point, dead))


def rejoin(deployment, _, fault):
    """An interrupted rejoin resumes by itself or when it is repeated."""
    customer = Customer(deployment, deployment.west)
    deployment.kill("east")
    deployment.promote("west")
    customer.start()
    deployment.repair()
    eventually("the old site is fenced", lambda: [node["role"] for node in deployment.west[0].sites()["nodes"]].count("fenced") == 3)
    interrupt(deployment, ["rejoin"], lambda _: any(deployment.folder.glob("data-*/diverged-*")), fault)
    deployment.repair()
    deployment.west[0].insist("site", "rejoin")
    deployment.wait_healthy("west")
    customer.wait_for_acks()
    customer.audit(deployment.nodes)


def register(scenario, steps, faults, witness=True):
    for step in steps:
        for fault in faults:
            def run(deployment, step=step, fault=fault):
                scenario(deployment, step, fault)

            name = f"{scenario.__name__}_{step}_{fault}" + ("" if witness else "_no_witness")
            # The runner finds a case's frame by its name.
            run.__name__, run.__doc__, run.__code__ = name, scenario.__doc__, run.__code__.replace(co_name=name)
            case(witness=witness)(run)


register(switchover, SWITCHOVER_STEPS, ["kill_coordinator", "partition"])
register(switchover, SWITCHOVER_STEPS, ["kill_active"], witness=False)
register(promotion, PROMOTION_STEPS, ["kill_coordinator", "partition"])
register(promotion, ["lease_wait"], ["kill_witness"])
register(promotion, ["closed", "decided"], ["kill_standby"], witness=False)
register(rejoin, ["set_aside"], ["kill_active", "partition"])
