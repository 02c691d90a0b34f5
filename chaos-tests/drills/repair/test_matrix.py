"""Each kind of file, damaged in each way, on a leader and on a follower, with and without a second fault.

Requires a build with failpoints. `-k` selects combinations by name, and `--set sample=N` runs N that `--seed` chooses.
The seed also chooses where a file is truncated or a bit flips.
"""

import shutil
from random import Random

import pytest

from drills.repair.files import KINDS, unknown_files
from drills.repair.matrix import MATRIX, run
from drills.repair.prepared import DEADLINE_S, STORAGE_FAILED
from harness import note, require

ALIASES = {"tenant_log-missing-follower-behind": "voter_without_its_log_loses_no_message"}
# A byte in the first records of a log segment, and in the first block of a compressed file.
SCRUB_OFFSET = 100


def pytest_generate_tests(metafunc):
    if metafunc.function is test_repair:
        size = dict(pair.split("=", 1) for pair in metafunc.config.getoption("set")).get("sample")
        chosen = Random(metafunc.config.getoption("seed")).sample(MATRIX, int(size)) if size else MATRIX
        names = [f"{name}-{ALIASES[name]}" if name in ALIASES else name for name in map(str, chosen)]
        metafunc.parametrize("combination", chosen, ids=names)


def test_every_file_has_a_kind(cluster):
    """A new kind of file must be added to `KINDS`, and to the history if that does not create it."""
    for node in cluster.nodes:
        assert unknown_files(cluster.copies(node)[0]) == []
    assert [kind.name for kind in KINDS if not kind.find(cluster.copies(cluster.victim)[0])] == []


@pytest.mark.parametrize("name", ["tenant_log_segment", "rows_base"])
def test_scrub(cluster, name):
    """A running node finds a flipped bit that no request reads, exits, and is repaired by its next start."""
    cluster.reset()
    victim, ledger, (kind,) = cluster.victim, cluster.ledger, [one for one in KINDS if one.name == name]
    # The first pause is chosen at startup.
    victim.kill()
    victim.start(wait=False, FAILPOINTS="scrub::often=return")
    cluster.start_all()
    cluster.require(ledger.writes(), [victim])
    cluster.wait("a pass has ended", lambda: cluster.metric(victim, "kaiwa_storage_scrubs_total") > 0)
    assert cluster.metric(victim, "kaiwa_storage_corruptions_total") == 0

    # Only one byte is written, because the node may be appending to the file.
    with open(victim.data / require(kind.find(victim.data), "the file exists")[0], "r+b") as file:
        byte = file.read(SCRUB_OFFSET + 1)[SCRUB_OFFSET]
        file.seek(SCRUB_OFFSET)
        file.write(bytes([byte ^ 1]))
    assert victim.process.wait(DEADLINE_S) == STORAGE_FAILED
    assert "so that its next start repairs it" in victim.log()

    victim.kill()
    victim.start(wait=False)
    cluster.start_all()
    cluster.require(ledger.writes(), [victim])
    cluster.require(ledger.reads(), cluster.nodes)
    cluster.wait("the victim is repaired", lambda: cluster.metric(victim, "kaiwa_raft_replica_repairing") == 0)
    assert cluster.metric(victim, "kaiwa_storage_repairs_total") > 0


def test_repair(cluster, combination, seed, record_property):
    record_property("combinations", len(MATRIX))
    try:
        run(cluster, combination, seed, record_property)
    except Exception:
        # The next combination empties the logs.
        (kept := cluster.folder / "failed" / str(combination)).mkdir(parents=True)
        for node in cluster.nodes:
            shutil.copy(node.process.log, kept)
        note(f"the logs are in {kept}")
        raise
