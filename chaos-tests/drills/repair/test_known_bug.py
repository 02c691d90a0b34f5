"""Checks that the matrix finds the known bug `cluster::vote_while_repairing`. Requires a build with failpoints."""

import pytest

from drills.repair.ledger import Lost
from drills.repair.matrix import BY_NAME, run
from drills.repair.prepared import DEADLINE_S
from harness import note


@pytest.mark.parametrize(
    "name",
    ["tenant_log-missing-follower-behind", "tenant_log-missing-leader-behind", "metadata_log-missing-follower-behind"],
)
def test_vote_while_repairing_loses_a_write(cluster, name, seed):
    for node in cluster.nodes:
        node.environment["FAILPOINTS"] = "cluster::vote_while_repairing=return"
    # The second fault ends as soon as the two nodes serve, so that a slow election cannot hide the bug.
    with pytest.raises(Lost) as found:
        run(cluster, BY_NAME[name], seed, lambda *_: None, second_fault_s=DEADLINE_S)
    note(found.value)
