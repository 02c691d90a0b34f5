"""A rolling upgrade from the previous release, as in docs/operators/upgrading.md, with chats and calls in progress.

KAIWA_PREVIOUS_BIN names that release's binary. `cargo xtask suite upgrade previous_release` builds it.
"""

import os
import re
from pathlib import Path

import pytest

from harness import note, request, until
from harness.load import Customer, create_tenant, stop_and_verify
from harness.processes import CommandError
from voice.fixtures.phones import Softphone
from voice.fixtures.stack import Stack

# Each build reads the other's snapshots, and the leader compares whole states across builds.
CONFIG = """
[cluster]
snapshot_entries = 200
consistency_check_interval_s = 2
"""


class PreviousRelease(Stack):
    """Starts with the previous release on every node and on one of two bridges."""

    site = "#!define BRIDGES 2\n"

    def __init__(self, sandbox, nodes):
        self.current, self.previous = sandbox.kaiwa, Path(os.environ["KAIWA_PREVIOUS_BIN"]).resolve()
        sandbox.kaiwa = self.previous
        sandbox.tolerate_overload()
        sandbox.lift_rate_limits()
        super().__init__(sandbox, nodes)
        for node in self.cluster.nodes:
            node.configure(CONFIG)

    def shards(self):
        return [shard for node in self.cluster.nodes for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"]]

    def versions(self):
        return {shard["version"] for shard in self.shards()}

    def replace(self, node, binary, crash=False):
        """Restarts `node` with `binary`, and checks that its replicas have not diverged under the last one."""
        assert divergences(node) == 0
        if crash:
            node.kill()
        else:
            assert node.stop() == 0
        node.kaiwa = binary
        node.start().wait_ready(120)


def divergences(node):
    metrics = request("GET", f"{node.admin_url}/metrics", node.key).require().text
    return sum(float(count) for count in re.findall(r"^kaiwa_raft_divergences_total\S* (\S+)", metrics, re.M))


@pytest.mark.stack(kind=PreviousRelease, nodes=3)
def test_upgrade_roll_back_upgrade_and_finalize(stack):
    hana, mia, nodes = stack.hana, stack.mia, stack.cluster.nodes
    chats = [Customer(nodes, token, rate=10) for token in create_tenant(nodes[0], "chats", customers=4)]
    stack.sign("in", "mia")
    call = stack.calls(hana, 100)
    mia.picks_up()
    stack.talk(hana, mia)
    waiting, visitor = stack.calls(stack.ken, 100), Softphone(stack, "noa", "+819033330003")

    def check_service():
        """The calls continue, a new one starts and ends, and every chat makes progress."""
        before = [len(chat.acks) for chat in chats]
        brief = stack.calls(visitor, 100)
        visitor.hangs_up()
        stack.reaches(brief, "closed")
        stack.talk(hana, mia)
        assert [stack.view(one)["phase"] for one in (call, waiting)] == ["assigned", "waiting"]
        until(
            "every chat continues",
            lambda: all(len(it.acks) > was + 20 for it, was in zip(chats, before, strict=True)),
            60,
        )

    for step, binary in [("upgraded", stack.current), ("rolled back", stack.previous), ("upgraded", stack.current)]:
        for node in nodes:
            stack.replace(node, binary, crash=node is nodes[1])
            check_service()
            if len({one.kaiwa for one in nodes}) == 2:
                with pytest.raises(CommandError, match="supports only 1"):
                    next(one for one in nodes if one.kaiwa == stack.current).run("cluster", "upgrade")
            assert stack.versions() == {1}
        note(f"{step} all nodes")

    nodes[0].run("cluster", "upgrade")
    until("every replica has log version 2", lambda: stack.versions() == {2})
    # The bridge still runs the previous release.
    check_service()

    # These calls began without a record of their owner.
    stack.sandbox.kaiwa = stack.current
    stack.start_bridge(stack.cluster.leader(), 1)
    stack.kill("bridge")
    hana.hangs_up()
    mia.hangs_up()
    mia.picks_up()
    hana.picks_up()
    stack.talk(hana, mia)
    hana.hangs_up()
    stack.reaches(call, "wrap_up")
    stack.reaches(waiting, "closed")
    assert "cut off" in str(stack.cluster.entries(call))

    note(stop_and_verify(chats))
    stack.kill("bridge-1")

    def digests():
        found = {(shard["shard"], shard["digest_index"], shard["digest"]) for shard in stack.shards()}
        return len(found) == len({shard for shard, *_ in found}) and sorted(found)

    note(f"the replicas agree: {until('the digests agree', digests, 60)}")
    assert [divergences(node) for node in nodes] == [0, 0, 0]

    # Log version 2 has moved new messages from sled to the journal. A restart must find those in both.
    for node in nodes:
        assert list(node.data.glob("rows/sled*/lsm/*.journal")), f"node {node.number} has no journal"
        stack.replace(node, stack.current, crash=True)
    stop_and_verify(chats)
