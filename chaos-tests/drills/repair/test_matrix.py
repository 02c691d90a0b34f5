"""Each kind of file, damaged in each way, on a leader and on a follower, with and without a second fault.

Requires a build with failpoints. `-k` selects combinations by name, and `--set sample=N` runs N that `--seed` chooses.
The seed also chooses where a file is truncated or a bit flips.
"""

import shutil
from random import Random

from drills.repair.files import KINDS, unknown_files
from drills.repair.matrix import MATRIX, run
from harness import note

ALIASES = {"tenant_log-missing-follower-behind": "voter_without_its_log_loses_no_message"}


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
