#!/usr/bin/env python3
"""Tests the archive in an S3-compatible bucket (SeaweedFS on loopback).

    cargo xtask suite history seaweedfs

Seals conversations and reads them back. Then stops the bucket: chat must continue, archived reads must fail with 503, and
the backlog must show in the metrics. Finally starts the bucket again, and restores a backup into a new cluster.
"""

import argparse
import json
import os
import secrets
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

import boto3
from node import ROOT, Node, wait_for
from s3 import Store

BACKUP = "s3://backups/kaiwa"
TENANT = """
[tenant]
name = "shop"
[routing]
evict_after = "1s"
[[key]]
kid = "check"
algorithm = "HS256"
secret_env = "SECRET"
[[queue]]
name = "general"
[fallback]
queues = ["general"]
"""


def until(what, is_so, seconds=90):
    deadline = time.monotonic() + seconds
    while not is_so():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.2)
    print(f"ok: {what}")


def metric(node, name):
    lines = wait_for(f"{node.admin}/metrics").decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))


def is_archived(node, tenant, count):
    """Returns whether the archive has `count` conversations, and the node's database no transcripts."""
    usage = node.ask("GET", f"/v1/admin/tenants/{tenant}/disk-usage")
    return usage["archived_conversations"]["records"] >= count and usage["entries"]["records"] == 0


def call(node, token, method, path, body=None):
    """Calls the public API, and returns the status and the parsed response."""
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{node.api}/v1/{path}", data, headers, method=method)
    try:
        response = urllib.request.urlopen(request, timeout=30)
    except urllib.error.HTTPError as error:
        response = error
    return response.status, json.load(response)


class Chat:
    """A closed conversation with one message, which is a unique word."""

    def __init__(self, node, tenant, word):
        signed = ["--role", "customer", "--sub", f"customer-{word}", "--kid", "check", "--secret-env", "SECRET"]
        self.tenant, self.word = tenant, word
        self.token = node.run("token", "issue", "--tenant", tenant, *signed).strip()
        status, started = call(node, self.token, "POST", "conversations", {"message": {"text": word}})
        assert status == 201, started
        self.id = started["receipt"]["conversation"]
        status, closed = call(node, self.token, "POST", f"conversations/{self.id}/close", {})
        assert status == 200, closed

    def read(self, node):
        return call(node, self.token, "GET", f"conversations/{self.id}/entries")

    def is_intact(self, node):
        """Returns whether the message can be read exactly once, and a search finds it."""
        status, page = self.read(node)
        if status != 200:
            return False
        texts = [entry["content"]["body"]["text"] for entry in page["entries"] if entry["content"]["kind"] == "message"]
        assert texts == [self.word], page
        try:
            found = node.ask("GET", f"/v1/admin/tenants/{self.tenant}/conversations?text={self.word}")
        except RuntimeError:
            return False
        return [hit["conversation"] for hit in found["conversations"]] == [self.id]


def check(kaiwa, folder, store):
    os.environ["SECRET"] = secrets.token_hex(32)
    settings = f"""
[archive]
url = "s3://archive/kaiwa"
endpoint_url = "{store.endpoint}"
access_key = "{store.ACCESS_KEY}"
secret_key = "{store.SECRET_KEY}"
seal_after_s = 1
"""
    client = boto3.client("s3")
    for bucket in ("archive", "backups"):
        client.create_bucket(Bucket=bucket)
    node = Node(kaiwa, folder, more=settings)
    with node.running():
        node.run("cluster", "init", "--node", f"1=127.0.0.1:{node.cluster}")
        wait_for(f"{node.admin}/readyz")
        (folder / "shop.toml").write_text(TENANT)
        node.run("tenant", "load", folder / "shop.toml")
        tenant = node.ask("GET", "/v1/admin/tenants")["tenants"][0]["id"]
        chats = [Chat(node, tenant, word) for word in ("wisteria", "camellia")]
        until("the conversations are sealed", lambda: is_archived(node, tenant, 2))
        assert any(tenant in item["Key"] for item in client.list_objects_v2(Bucket="archive")["Contents"])
        until("they are read from the bucket", lambda: all(chat.is_intact(node) for chat in chats))

    # The restart empties the node's cache.
    store.stop()
    with node.running():
        wait_for(f"{node.admin}/readyz")
        status, problem = chats[0].read(node)
        assert (status, problem.get("code")) == (503, "archive_unavailable"), problem
        chats.append(Chat(node, tenant, "magnolia"))
        until("chat continues without the bucket", lambda: chats[2].read(node)[0] == 200)
        until("the backlog grows", lambda: metric(node, "kaiwa_archive_unsealed_age_seconds") >= 5)
        assert chats[2].read(node)[0] == 200

        store.start()
        until("the backlog is sealed", lambda: is_archived(node, tenant, 3))
        until("the metric recovers", lambda: metric(node, "kaiwa_archive_unsealed_age_seconds") == 0)
        until("nothing is lost", lambda: all(chat.is_intact(node) for chat in chats))
        print(node.run("backup", "create", BACKUP), end="")
        print(node.run("backup", "verify", BACKUP), end="")

    restored = Node(kaiwa, folder, 2, more=settings)
    restored.run("restore", BACKUP, "--config", restored.file, "--node", f"2=127.0.0.1:{restored.cluster}")
    with restored.running():
        wait_for(f"{restored.admin}/readyz")
        until("the restored cluster has everything", lambda: all(chat.is_intact(restored) for chat in chats))
        print(restored.run("archive", "scrub"), end="")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, Store(Path(name)) as store:
        try:
            check(given.kaiwa, Path(name), store)
        except Exception:
            for log in sorted(Path(name).glob("node-*.log")):
                print(f"{log.name}:\n{log.read_text()[-4000:]}", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
