#!/usr/bin/env python3
"""Tests log archiving and point-in-time restore on three nodes under load.

    cargo xtask suite storage point-in-time-deletion

A restored cluster must have every message that was acknowledged before the target time, once and in order, and none that
was sent after it. The nodes keep very little log, so that entries survive only if they are held for the archive.
"""

import argparse
import copy
import itertools
import os
import re
import secrets
import shutil
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import datetime, timezone
from pathlib import Path

from cluster import PICTURE, Cluster, tolerate_overload, until
from node import ROOT, Node, wait_for

# Log timestamps are whole milliseconds from a clock that follows the wall clock gradually.
CLOCK_TOLERANCE_S = 0.005
WRITERS = 4
NODE_IDS = itertools.count(11)


def metric(node, name, label=""):
    lines = wait_for(f"{node.admin}/metrics").decode().splitlines()
    return max((float(line.split()[-1]) for line in lines if line.startswith(name) and label in line), default=0)


def fails(expected, action, *arguments):
    try:
        action(*arguments)
    except RuntimeError as error:
        assert expected in str(error), error
        print(f"refused: {str(error).split('kaiwa: ', 1)[-1].strip()}", flush=True)
    else:
        raise AssertionError(f"succeeded, but should fail with: {expected}")


def start_all(cluster):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: cluster.start(node, 60), cluster.nodes))


class Chat:
    """A conversation, with the times at which each message was sent and acknowledged."""

    def __init__(self, cluster):
        self.cluster, self.token, self.times = cluster, cluster.token("customer", secrets.token_hex(8)), []
        started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat"}, self.token)
        self.path = f"/v1/conversations/{started['receipt']['conversation']}"

    def post(self, path, body):
        return self.cluster.ask("POST", self.path + path, body, self.token)

    def say(self):
        sent = time.time()
        self.post("/messages", {"body": {"text": str(len(self.times))}})
        self.times.append((sent, time.time()))

    def contents(self, cluster, kind):
        entries = []
        while page := cluster.ask("GET", f"{self.path}/entries?limit=500&after={entries[-1]['seq'] if entries else 0}", token=self.token)["entries"]:
            entries += page
        return [entry["content"] for entry in entries if entry["content"]["kind"] == kind]

    def check(self, restored, target):
        """Compares the restored transcript with the recorded times, and returns its length."""
        texts = [content["body"]["text"] for content in self.contents(restored, "message")]
        least = sum(acknowledged < target - CLOCK_TOLERANCE_S for _, acknowledged in self.times)
        most = sum(sent < target + CLOCK_TOLERANCE_S for sent, _ in self.times)
        assert texts == list(map(str, range(len(texts)))) and least <= len(texts) <= most, (least, most, texts)
        return len(texts)


class Drill:
    """A cluster that archives its log, and the steps that the cases share."""

    def __init__(self, cluster, location):
        self.cluster, self.location = cluster, location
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
        return next(shard for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"] if shard["shard"] == self.cluster.shard)

    def kill_all(self):
        for process in self.cluster.processes.values():
            process.kill()
            process.wait()

    def new_nodes(self, count=1):
        return [Node(self.cluster.nodes[0].kaiwa, self.cluster.folder, next(NODE_IDS)) for _ in range(count)]

    def restore(self, nodes, target, *options):
        peers = [f"--node={node.number}=127.0.0.1:{node.cluster}" for node in nodes]
        for node in nodes:
            at = datetime.fromtimestamp(target, timezone.utc).isoformat()
            node.run("restore", self.location, "--config", node.file, "--time", at, *peers, *options)

    @contextmanager
    def restored(self, target, *options, nodes=None):
        """Restores and starts a new cluster, checks all transcripts, and checks that it accepts writes."""
        restored = copy.copy(self.cluster)
        restored.nodes, restored.processes, began = nodes or self.new_nodes(), {}, time.monotonic()
        self.restore(restored.nodes, target, *options)
        took = time.monotonic() - began
        try:
            start_all(restored)
            wait_for(f"{restored.nodes[0].admin}/readyz", 60)
            kept = sum(chat.check(restored, target) for chat in self.chats)
            restored.ask("POST", f"{self.chats[0].path}/messages", {"body": {"text": "after the restore"}}, self.chats[0].token)
            print(f"restored {kept} of {self.sent()} messages on {len(restored.nodes)} node(s) in {took:.1f} s", flush=True)
            yield restored
        finally:
            for process in restored.processes.values():
                process.kill()
                process.wait()


def deletion(drill, bucket=None):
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
        killed = cluster.kill_the_leader()
        drill.time_after(60)
        cluster.start(cluster.nodes[killed - 1])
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
    print(report, end="")
    drill.kill_all()
    fails("(tenant_not_in_backup)", drill.restore, drill.new_nodes(), deleted, "--tenant", "Shop")
    with drill.restored(target, "--tenant", "Shop", nodes=drill.new_nodes(3)) as restored:
        node = restored.nodes[0]
        (file,) = closed.contents(restored, "file")
        link = restored.ask("GET", f"/v1/files/{file['file']}/link", token=closed.token)
        assert urllib.request.urlopen(f"http://127.0.0.1:{node.api}{link['url']}", timeout=20).read() == PICTURE
        assert list(cluster.folder.glob(f"data-{node.number}/archive/ten_*/*")), "the segment was not restored"
        until("the new cluster refuses the old location", lambda: "belongs to timeline" in (cluster.folder / "nodes.log").read_text())
        fails("of another cluster", node.run, "backup", "create", drill.location)


def outage(drill):
    """A short outage of the location leaves no gap, even with a restart of all nodes. A long one leaves a visible gap."""
    cluster, mount = drill.cluster, drill.location

    @contextmanager
    def unmounted():
        volume = mount.readlink()
        mount.unlink()
        yield
        mount.symlink_to(volume)

    def restart_all(**settings):
        drill.kill_all()
        for node in cluster.nodes:
            node.environment |= settings
        start_all(cluster)

    def purged():
        return min(drill.shard_status(node)["purged_index"] for node in cluster.nodes)

    drill.backup("create")
    with drill.load():
        with unmounted():
            index = drill.shard_status(cluster.nodes[0])["applied_index"]
            until("a purge is due", lambda: all(drill.shard_status(node)["snapshot_index"] > index + 200 for node in cluster.nodes), 90)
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
        until("the gap is visible", lambda: all(metric(node, "kaiwa_log_archive_last_gap") for node in cluster.nodes), 60)
        drill.backup("create", "--full")
        resumed = drill.time_after(30)
        drill.time_after(10)
    drill.wait_until_restorable(resumed)
    drill.backup("prune", "--keep", "1h")
    assert len(drill.windows()) == 2, drill.backup("list")
    drill.kill_all()
    fails("gap in the archived log", drill.restore, drill.new_nodes(), lost)
    with drill.restored(held):
        pass
    print(cluster.nodes[0].run("backup", "prune", mount), end="")
    fails("(time_not_restorable)", drill.restore, drill.new_nodes(), held)
    with drill.restored(resumed):
        pass


def erasure(drill):
    """The compaction for the erasure deadline waits for the archive, but not beyond that deadline."""
    cluster = drill.cluster

    def wait_for_compaction():
        index = max(drill.shard_status(node)["applied_index"] for node in cluster.nodes)
        until("all logs are purged", lambda: all(drill.shard_status(node)["purged_index"] > index for node in cluster.nodes), 90)

    with drill.load():
        wait_for_compaction()
        drill.wait_until_restorable(time.time())
        assert "gap" not in drill.backup("list")
        drill.location.unlink()
        drill.time_after(50)
        wait_for_compaction()


def damage(drill):
    """Damaged, missing and foreign files are named, and a failed restore can be repeated in the same directory."""
    with drill.load():
        early = drill.time_after(30)
        drill.wait_until_restorable(early)
        drill.wait_until_restorable(drill.time_after(10))
        file = max(drill.location.glob("log/*/shard-1/*.log"))
        late = drill.time_after(30)
    drill.wait_until_restorable(late)
    drill.kill_all()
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
    fails(f"{file.name}: the file is damaged", drill.restore, nodes, late)
    with drill.restored(early, nodes=nodes):
        pass


def move(drill):
    """Restores times before, during and after a move to a shard that is newer than the backup."""
    drill.backup("create")
    with drill.load():
        before = drill.time_after(20)
        drill.run("cluster", "shards", "3")
        drill.run("tenant", "move", "Shop", "--to", "3")
        after = drill.time_after(20)
        drill.time_after(10)
    path, refused = f"/v1/admin/tenants/{drill.cluster.tenant}/move", []
    moved = drill.cluster.nodes[0].ask("GET", path)
    drill.wait_until_restorable(after)
    drill.kill_all()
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
                print(f"{target - start:+.2f} s into the move: the tenant is on shard {tenant['shard']}")
        except RuntimeError as error:
            assert start < target < end and "(time_inconsistent)" in str(error), error
            refused.append(target)
    print(f"{len(refused)} times were refused, and the pause took {moved['pause_ms']} ms")
    assert not refused or refused[-1] - refused[0] <= moved["pause_ms"] / 1000 + CLOCK_TOLERANCE_S


def promotion(drill):
    """A promoted standby refuses the old site's location, which keeps the writes that the promotion lost."""
    cluster, standby = drill.cluster, drill.cluster.nodes[2]
    drill.backup("create")
    with drill.load():
        drill.time_after(30)
        cluster.processes[standby.number].kill()
        lost = drill.time_after(30)
    drill.wait_until_restorable(lost)
    drill.kill_all()
    cluster.start(standby)
    standby.run("site", "promote", "--accept-data-loss", "--confirm-down")
    assert sum(len(chat.contents(cluster, "message")) for chat in drill.chats) < drill.sent(), "the promotion lost nothing"
    windows = drill.windows()
    drill.chats[0].post("/messages", {"body": {"text": "on the new timeline"}})
    until("the promoted site refuses the location", lambda: "belongs to timeline" in (cluster.folder / "nodes.log").read_text())
    fails("site promotion", drill.backup, "create")
    assert drill.windows() == windows
    drill.kill_all()
    with drill.restored(lost):
        pass


def use_buckets(stack, folder):
    """Starts an object store for the backups and the attachments, and returns its client."""
    import boto3
    from s3 import Store

    store = stack.enter_context(Store(folder))
    client = boto3.client("s3")
    for bucket, section in (("backups", "LOG_ARCHIVE"), ("files", "FILES")):
        client.create_bucket(Bucket=bucket)
        access = {"ENDPOINT_URL": store.endpoint, "ACCESS_KEY": store.ACCESS_KEY, "SECRET_KEY": store.SECRET_KEY}
        os.environ.update({f"KAIWA_{section}__{name}": value for name, value in access.items()})
    os.environ["KAIWA_FILES__BUCKET"] = "files"
    return client


def main():
    cases = {case.__name__: case for case in (deletion, outage, erasure, damage, move, promotion)} | {"bucket": deletion}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("case", choices=cases)
    given, key = parser.parse_args(), secrets.token_hex(32)
    tolerate_overload()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        location, arguments = folder / "backups", []
        (folder / "volume").mkdir()
        location.symlink_to(folder / "volume")
        if given.case == "bucket":
            location, arguments = "s3://backups/kaiwa", [use_buckets(stack, folder)]
        os.environ.update(
            KAIWA_BACKUP_KEY=key, KAIWA_LOG_ARCHIVE__BACKUP_KEY=key, KAIWA_LOG_ARCHIVE__URL=str(location),
            KAIWA_LOG_ARCHIVE__INTERVAL_S="1", KAIWA_ARCHIVE__SEAL_AFTER_S="1", KAIWA_CLUSTER__SHARD_COUNT="2",
        )
        if given.case == "erasure":
            os.environ["KAIWA_CLUSTER__ERASURE_DEADLINE_S"] = "64"
        else:
            os.environ.update(KAIWA_CLUSTER__SNAPSHOT_ENTRIES="100", KAIWA_CLUSTER__RETAINED_LOG_ENTRIES="0")
        cluster = Cluster(given.kaiwa, folder)
        if given.case == "promotion":
            for node, site in zip(cluster.nodes, ("east", "east", "west")):
                node.environment["KAIWA_SITE__NAME"] = site
        try:
            with cluster.running(["web_chat"]):
                cases[given.case](Drill(cluster, location), *arguments)
        except Exception:
            print((folder / "nodes.log").read_text()[-6000:])
            raise
    print(f"{given.case}: passed")


if __name__ == "__main__":
    main()
