"""A node without peers rebuilds what it can, and otherwise refuses to start. Requires a build with failpoints."""

from random import Random

import pytest

from drills.repair.files import KINDS, damage, replace
from drills.repair.prepared import DEADLINE_S, PreparedCluster
from harness import require


@pytest.fixture(scope="module")
def prepared(module_sandbox):
    return PreparedCluster(module_sandbox, 1)


def start_damaged(cluster, name, seed):
    kind, how = name.split("-")
    node, (kind,) = cluster.victim, [one for one in KINDS if one.name == kind]
    newest, *older = cluster.copies(node)
    replace(node.data, newest)
    node.process.log.write_text("")
    require(damage(node.data, kind, how, older, Random(f"{seed} {name}")), "the damage changes a file")
    return node.start(wait=False)


@pytest.mark.parametrize(
    "name",
    [
        "shards-missing",
        "metadata_log-missing",
        "tenant_log-missing",
        "tenant_log-older",
        "tenant_log_segment-truncated",
        "tenant_snapshot_all-flipped",
        "rows-missing",
    ],
)
def test_lost_data_needs_a_restore(cluster, name, seed):
    node = start_damaged(cluster, name, seed)
    assert node.process.wait(DEADLINE_S) == 1
    assert "kaiwa restore" in node.log()


@pytest.mark.parametrize("name", ["tenant_snapshot_newest-flipped", "index-missing"])
def test_derived_data_is_rebuilt(cluster, name, seed):
    node = start_damaged(cluster, name, seed)
    cluster.require(cluster.ledger.reads(), [node])


def test_a_copy_keeps_its_search_index(cluster):
    node = cluster.victim
    replace(node.data, cluster.copies(node)[0])
    node.process.log.write_text("")
    cluster.require(cluster.ledger.reads(), [node.start(wait=False)])
    assert "starts from a copy" in node.log()
    assert "rebuilding the search index" not in node.log()
