"""Tests log archiving and point-in-time restore on three nodes under load.

A restored cluster must have every message that was acknowledged before the target time, once and in order, and none
that was sent after it. The nodes keep very little log, so that entries survive only if they are held for the archive.
"""

import copy
import itertools
import re
import secrets
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest

from harness import PICTURE, CommandError, ContactCenter, Node, note, request, until

# Log timestamps are whole milliseconds from a clock that follows the wall clock gradually.
CLOCK_TOLERANCE_S = 0.005
WRITERS = 4
NODE_IDS = itertools.count(11)
SHORT_LOG = {"KAIWA_CLUSTER__SNAPSHOT_ENTRIES": "100", "KAIWA_CLUSTER__RETAINED_LOG_ENTRIES": "0"}


def metric(node, name, label=""):
    lines = request("GET", f"{node.admin_url}/metrics").require().text.splitlines()
    return max((float(line.split()[-1]) for line in lines if line.startswith(name) and label in line), default=0)


def fails(expected, action, *arguments):
    with pytest.raises(CommandError) as refusal:
        action(*arguments)
    assert expected in str(refusal.value)
    note(f"refused: {str(refusal.value).split('kaiwa: ', 1)[-1].strip()}")


class Chat:
    """A conversation, with the times at which each message was sent and acknowledged."""

    def __init__(self, cluster):
        self.cluster, self.token, self.times = cluster, cluster.token("customer", secrets.token_hex(8)), []
        started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat"}, self.token)
        self.id = started["receipt"]["conversation"]
        self.path = f"/v1/conversations/{self.id}"

    def post(self, path, body):
        return self.cluster.ask("POST", self.path + path, body, self.token)

    def say(self):
        sent = time.time()
        self.post("/messages", {"body": {"text": str(len(self.times))}})
        self.times.append((sent, time.time()))

    def contents(self, cluster, kind):
        entries = cluster.entries(self.id, self.token)
        return [entry["content"] for entry in entries if entry["content"]["kind"] == kind]

    def check(self, restored, target):
        """Compares the restored transcript with the recorded times, and returns its length."""
        texts = [content["body"]["text"] for content in self.contents(restored, "message")]
        least = sum(acknowledged < target - CLOCK_TOLERANCE_S for _, acknowledged in self.times)
        most = sum(sent < target + CLOCK_TOLERANCE_S for sent, _ in self.times)
        assert texts == list(map(str, range(len(texts)))) and least <= len(texts) <= most, (least, most, texts)
        return len(texts)


class Drill:
    """A running cluster that archives its log to `location`, and the steps that the tests share.

    The default location is a link to a directory, so that removing the link simulates an outage. `settings` are
    environment variables, and `sites` names the site of each node.
    """

    def __init__(self, sandbox, location=None, settings=SHORT_LOG, sites=()):
        if not location:
            location, volume = sandbox.folder / "backups", sandbox.folder / "volume"
            volume.mkdir()
            location.symlink_to(volume)
        key = secrets.token_hex(32)
        sandbox.tolerate_overload()
        sandbox.environment |= settings | {
            "KAIWA_BACKUP_KEY": key,
            "KAIWA_LOG_ARCHIVE__BACKUP_KEY": key,
            "KAIWA_LOG_ARCHIVE__URL": str(location),
            "KAIWA_LOG_ARCHIVE__INTERVAL_S": "1",
            "KAIWA_ARCHIVE__SEAL_AFTER_S": "1",
            "KAIWA_CLUSTER__SHARD_COUNT": "2",
        }
        cluster = ContactCenter(sandbox)
        for number, site in enumerate(sites, 1):
            cluster.node(number).environment["KAIWA_SITE__NAME"] = site
        self.cluster, self.location = cluster.open("web_chat"), location
        self.chats = [Chat(cluster) for _ in range(WRITERS)]

    def run(self, *words):
        return self.cluster.up[0].run(*words)

    def backup(self, command, *options):
        return self.run("backup", command, self.location, *options)

    def sent(self):
        return sum(len(chat.times) for chat in self.chats)

    @contextmanager
    def load(self):
        stop = threading.Event()

        def write(chat):
            while not stop.wait(0.1):
                chat.say()

        with ThreadPoolExecutor(WRITERS) as pool:
            writers = [pool.submit(write, chat) for chat in self.chats[:WRITERS]]
            try:
                yield
            finally:
                stop.set()
                for writer in writers:
                    writer.result()

    def time_after(self, messages):
        """Waits for more messages, and returns the time."""
        wanted = self.sent() + messages
        until("messages are acknowledged", lambda: self.sent() >= wanted, 90)
        return time.time()

    def windows(self):
        found = re.findall(r"restorable from (\S+)Z to (\S+)Z", self.backup("list"))
        return [[datetime.fromisoformat(end + "+00:00").timestamp() for end in window] for window in found]

    def wait_until_restorable(self, target):
        until("the time is restorable", lambda: any(start <= target <= end for start, end in self.windows()), 60)

    def shard_status(self, node):
        return next(
            shard
            for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"]
            if shard["shard"] == self.cluster.shard
        )

    def new_nodes(self, count=1):
        return [Node(self.cluster.sandbox, next(NODE_IDS)) for _ in range(count)]

    def restore(self, nodes, target, *options):
        peers = [node.peer for node in nodes]
        for node in nodes:
            at = datetime.fromtimestamp(target, UTC).isoformat()
            node.run("restore", self.location, "--config", node.file, "--time", at, *peers, *options)

    @contextmanager
    def restored(self, target, *options, nodes=None):
        """Restores and starts a new cluster, checks all transcripts, and checks that it accepts writes."""
        restored = copy.copy(self.cluster)
        restored.nodes, began = nodes or self.new_nodes(), time.monotonic()
        self.restore(restored.nodes, target, *options)
        took = time.monotonic() - began
        try:
            restored.start().nodes[0].wait_ready(60)
            kept = sum(chat.check(restored, target) for chat in self.chats)
            restored.ask(
                "POST", f"{self.chats[0].path}/messages", {"body": {"text": "after the restore"}}, self.chats[0].token
            )
            note(f"restored {kept} of {self.sent()} messages on {len(restored.nodes)} node(s) in {took:.1f} s")
            yield restored
        finally:
            restored.kill()


@pytest.fixture
def drill(sandbox):
    return Drill(sandbox)


def undo_deletion(drill, bucket=None):
    """Undoes a tenant's deletion. Its segment and attachment are newer than the backup, and gone from the cluster."""
    cluster = drill.cluster
    cluster.load('[routing]\nevict_after = "1s"\n')
    drill.backup("create")
    closed = Chat(cluster)
    drill.chats.append(closed)
    closed.say()
    closed.post("/files?name=picture.png", PICTURE)
    closed.post("/close", {})

    def live_objects():
        files = bucket.list_objects_v2(Bucket="files").get("Contents", []) if bucket else []
        return list(cluster.folder.glob("data-?/archive/ten_*/*")), files

    with drill.load():
        drill.time_after(60)
        killed = cluster.kill_leader()
        drill.time_after(60)
        cluster.node(killed).start()
        until("the conversation is sealed", lambda: live_objects()[0])
        target = drill.time_after(60)
        drill.time_after(30)
    assert not bucket or live_objects()[1], "the attachment is not in the bucket"
    drill.run("tenant", "delete", "Shop", "--confirm", "Shop")
    deleted = time.time() + CLOCK_TOLERANCE_S
    until("the cluster deletes the tenant's objects", lambda: not any(live_objects()), 60)
    drill.wait_until_restorable(deleted)
    drill.backup("prune")
    report = drill.backup("verify")
    assert "gap" not in report, report
    note(report.rstrip())
    drill.cluster.kill()
    fails("(tenant_not_in_backup)", drill.restore, drill.new_nodes(), deleted, "--tenant", "Shop")
    with drill.restored(target, "--tenant", "Shop", nodes=drill.new_nodes(3)) as restored:
        node = restored.nodes[0]
        (file,) = closed.contents(restored, "file")
        link = restored.ask("GET", f"/v1/files/{file['file']}/link", token=closed.token)
        assert request("GET", node.api_url + link["url"], timeout_s=20).require().content == PICTURE
        assert list(node.data.glob("archive/ten_*/*")), "the segment was not restored"
        until(
            "the new cluster refuses the old location",
            lambda: any("belongs to timeline" in one.log() for one in restored.nodes),
        )
        fails("of another cluster", node.run, "backup", "create", drill.location)


def test_deletion(drill):
    undo_deletion(drill)


def test_bucket(sandbox):
    """Undoes a deletion with the backups and the attachments in an object store."""
    # Only this test's check installs boto3.
    from storage.object_store import ObjectStore

    store = ObjectStore(sandbox, "backups", "files")
    access = {"ENDPOINT_URL": store.endpoint, "ACCESS_KEY": store.ACCESS_KEY, "SECRET_KEY": store.SECRET_KEY}
    for section in ("LOG_ARCHIVE", "FILES"):
        sandbox.environment |= {f"KAIWA_{section}__{name}": value for name, value in access.items()}
    sandbox.environment["KAIWA_FILES__BUCKET"] = "files"
    undo_deletion(Drill(sandbox, "s3://backups/kaiwa"), store.client)


def test_outage(drill):
    """A short outage of the location leaves no gap, even if all nodes restart. A long one leaves a visible gap."""
    cluster, mount = drill.cluster, drill.location

    @contextmanager
    def unmounted():
        volume = mount.readlink()
        mount.unlink()
        yield
        mount.symlink_to(volume)

    def restart_all(**settings):
        drill.cluster.kill()
        for node in cluster.nodes:
            node.environment |= settings
        cluster.start()

    def purged():
        return min(drill.shard_status(node)["purged_index"] for node in cluster.nodes)

    drill.backup("create")
    with drill.load():
        with unmounted():
            index = drill.shard_status(cluster.nodes[0])["applied_index"]
            until(
                "a purge is due",
                lambda: all(drill.shard_status(node)["snapshot_index"] > index + 200 for node in cluster.nodes),
                90,
            )
            until("the lag is visible", lambda: metric(cluster.nodes[0], "kaiwa_log_archive_lag_seconds") > 5)
            restart_all()
            held = drill.time_after(50)
        drill.wait_until_restorable(held)
        assert "gap" not in drill.backup("list")
        with unmounted():
            restart_all(KAIWA_LOG_ARCHIVE__HOLD_BYTES="1")
            lost = drill.time_after(10)
            index = drill.shard_status(cluster.nodes[0])["applied_index"]
            until("the logs are purged although they are not archived", lambda: purged() > index + 20, 60)
            restart_all(KAIWA_LOG_ARCHIVE__HOLD_BYTES=str(1 << 30))
        until(
            "the gap is visible", lambda: all(metric(node, "kaiwa_log_archive_last_gap") for node in cluster.nodes), 60
        )
        drill.backup("create", "--full")
        resumed = drill.time_after(30)
        drill.time_after(10)
    drill.wait_until_restorable(resumed)
    drill.backup("prune", "--keep", "1h")
    assert len(drill.windows()) == 2, drill.backup("list")
    drill.cluster.kill()
    fails("gap in the archived log", drill.restore, drill.new_nodes(), lost)
    with drill.restored(held):
        pass
    note(cluster.nodes[0].run("backup", "prune", mount).rstrip())
    fails("(time_not_restorable)", drill.restore, drill.new_nodes(), held)
    with drill.restored(resumed):
        pass


def test_erasure(sandbox):
    """The compaction for the erasure deadline waits for the archive, but not beyond that deadline."""
    drill = Drill(sandbox, settings={"KAIWA_CLUSTER__ERASURE_DEADLINE_S": "64"})
    cluster = drill.cluster

    def wait_for_compaction():
        index = max(drill.shard_status(node)["applied_index"] for node in cluster.nodes)
        until(
            "all logs are purged",
            lambda: all(drill.shard_status(node)["purged_index"] > index for node in cluster.nodes),
            90,
        )

    with drill.load():
        wait_for_compaction()
        drill.wait_until_restorable(time.time())
        assert "gap" not in drill.backup("list")
        drill.location.unlink()
        drill.time_after(50)
        wait_for_compaction()


def test_damage(drill):
    """Damaged, missing and foreign files are named, and a failed restore can be repeated in the same directory."""
    with drill.load():
        early = drill.time_after(30)
        drill.wait_until_restorable(early)
        drill.wait_until_restorable(drill.time_after(10))
        file = max(drill.location.glob("log/*/shard-1/*.log"))
        late = drill.time_after(30)
    drill.wait_until_restorable(late)
    drill.cluster.kill()
    nodes, content = drill.new_nodes(), file.read_bytes()
    assert content.startswith(b"age-encryption.org/")
    for target in (early - 3600, late + 3600):
        fails("(time_not_restorable)", drill.restore, nodes, target)
    (without_key,) = drill.new_nodes()
    without_key.environment["KAIWA_BACKUP_KEY"] = secrets.token_hex(32)
    fails("another key", drill.restore, [without_key], late)
    timeline = file.parents[1]
    promoted = shutil.copytree(timeline, timeline.with_name(timeline.name[:-1] + "1"))
    fails("(timelines_mixed)", drill.restore, nodes, late)
    shutil.rmtree(promoted)
    file.unlink()
    fails("gap in the archived log", drill.restore, nodes, late)
    shutil.copy(min(timeline.glob("shard-0/*.log")), file)
    fails("checksum mismatch", drill.restore, nodes, late)
    fails("(log_file_unreadable)", drill.restore, nodes, late)
    file.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
    fails("(later_file_unreadable)", drill.restore, nodes, early)
    fails(f"{file.name}: the file is damaged", drill.restore, nodes, early)
    fails(f"{file.name}: the file is damaged", drill.restore, nodes, late, "--skip-damaged")
    with drill.restored(early, "--skip-damaged", nodes=nodes):
        pass


def test_move(drill):
    """Restores times before, during and after a move to a shard that is newer than the backup."""
    drill.backup("create")
    with drill.load():
        before = drill.time_after(20)
        drill.run("cluster", "shards", "3")
        drill.run("tenant", "move", "Shop", "--to", "3")
        after = drill.time_after(20)
        drill.time_after(10)
    path, refused = f"/v1/admin/tenants/{drill.cluster.tenant}/move", {}
    moved = drill.cluster.nodes[0].ask("GET", path)
    drill.wait_until_restorable(after)
    drill.cluster.kill()
    start, end = moved["started_at_ms"] / 1000, moved["finished_at_ms"] / 1000
    during = [(start + (end - start) * step / 5, (1, 3)) for step in range(1, 5)]
    for target, shards in [(after, (3,)), (before, (1,)), *during]:
        try:
            with drill.restored(target) as restored:
                node = restored.nodes[0]
                if target > start + CLOCK_TOLERANCE_S:
                    until("the move finishes", lambda: node.ask("GET", path)["finished_at_ms"])
                (tenant,) = node.ask("GET", "/v1/admin/tenants")["tenants"]
                assert tenant["shard"] in shards, tenant
                note(f"{target - start:+.2f} s into the move: the tenant is on shard {tenant['shard']}")
        except CommandError as error:
            refused[target] = str(error)
    for target, error in refused.items():
        assert start < target < end and "(time_inconsistent)" in error, error
    note(f"{len(refused)} times were refused, and the pause took {moved['pause_ms']} ms")
    assert not refused or max(refused) - min(refused) <= moved["pause_ms"] / 1000 + CLOCK_TOLERANCE_S


def test_promotion(sandbox):
    """A promoted standby refuses the old site's location, which keeps the writes that the promotion lost."""
    drill = Drill(sandbox, sites=("east", "east", "west"))
    cluster, standby = drill.cluster, drill.cluster.nodes[2]
    drill.backup("create")
    with drill.load():
        drill.time_after(30)
        standby.kill()
        lost = drill.time_after(30)
    drill.wait_until_restorable(lost)
    drill.cluster.kill()
    standby.start()
    standby.run("site", "promote", "--accept-data-loss", "--confirm-down")
    assert sum(len(chat.contents(cluster, "message")) for chat in drill.chats) < drill.sent(), (
        "the promotion lost nothing"
    )
    windows = drill.windows()
    drill.chats[0].post("/messages", {"body": {"text": "on the new timeline"}})
    until(
        "the promoted site refuses the location",
        lambda: "belongs to timeline" in standby.log(),
    )
    fails("site promotion", drill.backup, "create")
    assert drill.windows() == windows
    drill.cluster.kill()
    with drill.restored(lost):
        pass
