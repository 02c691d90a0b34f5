"""The combinations of faults, and the steps and checks of each."""

from functools import partial
from random import Random
from typing import NamedTuple

from drills.repair.files import KINDS, Kind, damage
from drills.repair.prepared import SHARDS
from harness import note, require, responds

# How long the victim runs with only one other node. This is several election timeouts.
SECOND_FAULT_S = 2


class Combination(NamedTuple):
    """`role` is the victim's when it stops. `second` is the second fault:

    - `none`: the other two nodes keep running.
    - `down`: one of them stops with the victim, and returns later. It is the leader, unless the victim is.
    - `behind`: as `down`, and the remaining node has missed the last writes. Only the other two had them.
    """

    kind: Kind
    damage: str
    role: str
    second: str

    def __str__(self):
        return f"{self.kind.name}-{self.damage}-{self.role}-{self.second}"


MATRIX = [
    Combination(kind, how, role, second)
    for kind in KINDS
    for how in kind.damages
    for role in ("leader", "follower")
    for second in ("none", "down", "behind")
]
BY_NAME = {str(combination): combination for combination in MATRIX}


def run(cluster, combination, seed, record, second_fault_s=SECOND_FAULT_S):
    """Runs one combination. `record(name, value)` receives what the summary counts."""
    cluster.reset()
    (holder, third, victim), ledger = cluster.nodes, cluster.ledger
    leader = victim if combination.role == "leader" else holder
    cluster.lead(leader)
    if combination.second == "behind":
        third.kill()
    cluster.require(ledger.writes(), [leader])
    # This also makes the victim apply the writes.
    cluster.require([ledger.read_keys, partial(ledger.read_transcript, ledger.current)], [victim])
    cluster.kill_nodes(victim, *([] if combination.second == "none" else [holder]))

    random = Random(f"{seed} {combination}")
    changes = damage(victim.data, combination.kind, combination.damage, cluster.copies(victim), random)
    note("; ".join(require(changes, "the damage changes a file")))
    cluster.may_exit = True

    if combination.second != "none":
        pair = [victim, third]
        for node in pair:
            if not node.is_running:
                node.start(wait=False)
        cluster.wait("both nodes are live", lambda: all(responds(f"{node.admin_url}/livez") for node in pair))
        # These two may be unable to serve, but whatever they answer or acknowledge counts.
        failures = cluster.probe(ledger.writes() + ledger.reads(), pair, second_fault_s)
        record("unavailable", bool(failures))
        note(f"{len(failures)} requests were not served during the second fault")

    cluster.start_all()
    cluster.require(ledger.writes(), [victim])
    cluster.require(ledger.reads(), cluster.nodes)
    cluster.wait("the victim has its archive", lambda: cluster.has_archive(victim))
    cluster.wait("the victim is repaired", lambda: cluster.metric(victim, "kaiwa_raft_replica_repairing") == 0)
    record("repaired", cluster.metric(victim, "kaiwa_storage_repairs_total") > 0)
    for node in cluster.nodes:
        assert [sorted(one["voters"]) for one in cluster.replicas(node)] == [[1, 2, 3]] * len(SHARDS)
        assert cluster.metric(node, "kaiwa_invariant_violations_total") == 0
    note("all nodes have everything")

    # The repair is durable and complete if, after a crash, the victim helps to replace the leader and has all data.
    cluster.lead(holder)
    cluster.supervise()
    cluster.kill_nodes(holder, victim)
    victim.start(wait=False)
    cluster.require(ledger.writes(), [victim])
    cluster.require(ledger.reads(), [victim])
