"""A cluster whose data directories have every kind of file, and which can return to that state in a moment."""

import copy
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from drills.repair.files import contents, replace
from drills.repair.ledger import Ledger, Unavailable
from harness import Cluster, HttpError, request, responds, until

CONFIG = """
[node]
drain_timeout_s = 0
[cluster]
snapshot_entries = 100
retained_log_entries = 0
[archive]
seal_after_s = 604800
scrub_interval_s = 1
"""
TENANT = """
[tenant]
name = "{name}"
[[queue]]
name = "support"
[fallback]
queues = ["support"]
[routing]
evict_after = "1s"
"""
SCOPES = ["contacts:read", "contacts:write", "conversations:read", "conversations:write", "conversations:manage"]
# The metadata shard and the first tenant's.
SHARDS = (0, 1)
DEADLINE_S = 60
REQUEST_TIMEOUT_S = 5
# The exit code of a node that has found damage while it was running.
STORAGE_FAILED = 4


class PreparedCluster(Cluster):
    """A stopped cluster with a history. `victim` is the node whose files are damaged.

    The history has two periods. The data directories are copied after each, and `reset` returns to the second copy.
    """

    def __init__(self, sandbox, size):
        sandbox.lift_rate_limits()
        super().__init__(sandbox, size, CONFIG)
        self.victim, self.may_exit = self.nodes[-1], False
        self.pool = sandbox.enter_context(ThreadPoolExecutor(64))
        self.start().init("--shards=1")
        self.ledger = self.create_tenant("shop")
        self.write_history()
        self.save("old")
        self.restart_all()
        self.write_history(after_compaction=self.add_shard if size > 1 else None)
        self.save("recent")
        self.saved_ledger = self.ledger

    def copies(self, node):
        """Returns the copies of a node's data directory, newest first."""
        return [self.folder / name / node.data.name for name in ("recent", "old")]

    def save(self, name):
        self.require(self.ledger.reads(), self.nodes)
        meta = f"search/{self.ledger.tenant}/meta.json"
        earlier = contents(self.copies(self.victim)[-1] / meta)

        def has_checkpoint():
            content = contents(self.victim.data / meta)
            return content != earlier and b'"payload"' in content

        self.wait("the index has a new checkpoint", has_checkpoint)
        for node in self.nodes:
            node.process.terminate()
        for node in self.nodes:
            assert node.process.wait(DEADLINE_S) == 0
            shutil.copytree(node.data, self.folder / name / node.data.name)
        self.kill()

    def reset(self):
        """Starts all nodes from the end of the history, with empty log files."""
        self.kill()
        for node in self.nodes:
            replace(node.data, self.copies(node)[0])
            node.process.log.write_text("")
        self.ledger, self.may_exit = copy.deepcopy(self.saved_ledger), False
        self.restart_all()

    def create_tenant(self, name):
        """Creates a tenant on the emptiest shard, and returns its `Ledger`."""
        first = self.nodes[0]
        first.load_tenant(TENANT.format(name=name))
        (tenant,) = [one for one in first.ask("GET", "/v1/admin/tenants")["tenants"] if one["name"] == name]
        key = first.ask("POST", f"/v1/admin/tenants/{tenant['id']}/api-keys", {"name": "test", "scopes": SCOPES})
        return Ledger(tenant["id"], tenant["shard"], key["secret"])

    def add_shard(self):
        """Adds a shard that the victim receives as a snapshot. This also changes its identity file."""
        self.lead(self.nodes[0])
        self.victim.kill()
        self.nodes[0].run("cluster", "shards", "2")
        other = self.create_tenant("other")
        self.converse(other)
        self.purge_logs(other)
        self.ledger.others.append(other)
        self.start_all()
        self.require(other.reads(), [self.victim])

    def write_history(self, after_compaction=None):
        """Adds data to the archive, the index, the snapshots and each file of the row store."""
        first, ledger = self.nodes[0], self.ledger
        self.lead(first)
        self.converse(ledger)
        sealed = self.archived_conversations(first) + 1
        ledger.call(first, DEADLINE_S, "POST", f"/v1/conversations/{ledger.current}/close", {})

        def is_sealed():
            nodes = first.ask("POST", "/v1/admin/archive/seal", {})["nodes"]
            is_copied = all(node["pending_bytes"] == 0 for node in nodes)
            return is_copied and all(self.archived_conversations(node) >= sealed for node in self.nodes)

        self.wait("the conversation is sealed", is_sealed)
        self.converse(ledger)
        generation = self.victim.data / "rows/rows-created"
        before = generation.read_text()
        self.set_failpoint("rows::compact_always", "return")
        self.wait("the row store is compacted", lambda: generation.read_text() != before)
        self.set_failpoint("rows::compact_always", "off")
        self.wait("the compaction has ended", lambda: len(list(generation.parent.glob("sled*"))) == 1)

        if after_compaction:
            after_compaction()
        self.converse(ledger)
        self.purge_logs(ledger)

        self.set_failpoint("rows::flush_always", "return")
        self.converse(ledger)
        self.wait("the journal is flushed", lambda: list(generation.parent.glob("sled*/lsm/*.sorted")))
        self.set_failpoint("rows::flush_always", "off")
        self.converse(ledger)

    def converse(self, ledger):
        ledger.start_conversation(self.nodes[0], DEADLINE_S)
        for _ in range(2):
            self.require(ledger.writes(), self.nodes[:1])

    def archived_conversations(self, node):
        return node.ask("GET", f"/v1/admin/tenants/{self.ledger.tenant}/disk-usage")["archived_conversations"][
            "records"
        ]

    def set_failpoint(self, name, actions):
        self.victim.ask("PUT", f"/v1/admin/failpoints/{name}", {"actions": actions})

    def purge_logs(self, ledger):
        """Writes to shard 0 and to a tenant's shard until the running nodes have purged the entries that exist now."""
        first, path, shards = self.nodes[0], ledger.keys_path, (0, ledger.shard)
        ends = {one["shard"]: one["last_index"] for one in self.replicas(first, shards)}

        def is_purged():
            # The tenant's shard records each of these in its audit log.
            for _ in range(10):
                key = first.ask("POST", path, {"name": "filler", "scopes": SCOPES})
                first.ask("DELETE", f"{path}/{key['api_key']['id']}")
            replicas = [one for node in self.up for one in self.replicas(node, shards)]
            return all(one["purged_index"] > ends[one["shard"]] for one in replicas)

        until("the logs are purged", is_purged, 2 * DEADLINE_S, interval_s=0)

    def replicas(self, node, shards=SHARDS):
        """Returns the status of the node's replicas of `shards`."""
        return [one for one in node.ask("GET", "/v1/admin/cluster/status")["shards"] if one["shard"] in shards]

    def metric(self, node, name):
        """Returns the sum of a metric's series."""
        lines = request("GET", f"{node.admin_url}/metrics", node.key).require().text.splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))

    def kill_nodes(self, *nodes):
        """Kills `nodes` at once, so that none has time to react to the death of another."""
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.kill()

    def supervise(self):
        """Fails if a node has exited. Restarts the victim if it may exit, and has done so because it found damage."""
        for node in self.nodes:
            if (code := node.process.poll()) in (None, -signal.SIGKILL):
                continue
            is_allowed = node is self.victim and self.may_exit and code == STORAGE_FAILED
            assert is_allowed, f"node {node.number} exited with code {code}: {node.log()[-600:]}"
            self.may_exit = False
            node.kill()
            node.start(wait=False)

    def wait(self, what, condition):
        """Waits until `condition` holds. A request that fails in it counts as false."""

        def holds():
            self.supervise()
            with suppress(OSError, HttpError):
                return condition()

        return until(what, holds, DEADLINE_S, interval_s=0.05)

    def restart_all(self):
        """Like `start_all`, whatever the nodes' last exit codes were. All must be stopped."""
        for node in self.nodes:
            node.start(wait=False)
        self.start_all()

    def start_all(self):
        """Starts the nodes that are not running, and waits until all are ready."""
        self.supervise()
        for node in self.nodes:
            if not node.is_running:
                node.start(wait=False)
        for node in self.nodes:
            self.wait(f"node {node.number} is ready", lambda: responds(f"{node.admin_url}/readyz"))

    def lead(self, leader):
        """Makes `leader` the leader of both shards."""

        def leads():
            others = [one["shard"] for one in self.replicas(leader) if one["role"] != "leader"]
            for shard in others:
                leader.ask("POST", f"/v1/admin/cluster/shards/{shard}/leader", {"node": leader.number})
            return not others

        self.wait(f"node {leader.number} leads", leads)

    def probe(self, probes, nodes, seconds):
        """Repeats each probe on each node until it is answered, for at most `seconds`. Returns the last failures."""
        deadline = time.monotonic() + seconds

        def attempt(task):
            probe, node = task
            try:
                probe(node, min(REQUEST_TIMEOUT_S, max(deadline - time.monotonic(), 0.1)))
            except Unavailable as error:
                return task, error

        tasks = [(probe, node) for probe in probes for node in nodes]
        while True:
            self.supervise()
            failures = [failure for failure in self.pool.map(attempt, tasks) if failure]
            if not failures or time.monotonic() > deadline:
                return [error for _, error in failures]
            tasks = [task for task, _ in failures]
            time.sleep(0.1)

    def require(self, probes, nodes):
        """Like `probe`, but fails unless all are answered."""
        failures = self.probe(probes, nodes, DEADLINE_S)
        assert not failures, f"still unavailable after {DEADLINE_S} s"

    def has_archive(self, node):
        """Returns whether the node has an intact copy of each object that the history left."""
        saved = contents(self.copies(node)[0] / "archive")
        return saved.items() <= (contents(node.data / "archive") or {}).items()
