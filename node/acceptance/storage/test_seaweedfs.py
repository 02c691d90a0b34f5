"""Tests the archive in an S3-compatible bucket.

Seals conversations and reads them back. Then stops the bucket: chat must continue, archived reads must fail with 503,
and the backlog must show in the metrics. Finally starts the bucket again, and restores a backup into a new cluster.
"""

import secrets

from harness import HttpError, Node, note, request, until
from storage.object_store import ObjectStore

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


def eventually(what, condition):
    until(what, condition, 90, interval_s=0.2)
    note(what)


def metric(node, name):
    lines = request("GET", f"{node.admin_url}/metrics").require().text.splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))


def is_archived(node, tenant, count):
    """Returns whether the archive has `count` conversations, and the node's database no transcripts."""
    usage = node.ask("GET", f"/v1/admin/tenants/{tenant}/disk-usage")
    return usage["archived_conversations"]["records"] >= count and usage["entries"]["records"] == 0


def call(node, token, method, path, body=None):
    """Calls the public API, and returns the status and the parsed response."""
    response = request(method, f"{node.api_url}/v1/{path}", token, body, timeout_s=30)
    return response.status, response.json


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
        except HttpError:
            return False
        return [hit["conversation"] for hit in found["conversations"]] == [self.id]


def test_archive_survives_an_outage_of_the_bucket_and_a_restore(sandbox):
    store = ObjectStore(sandbox, "archive", "backups")
    sandbox.environment["SECRET"] = secrets.token_hex(32)
    settings = f"""
[archive]
url = "s3://archive/kaiwa"
endpoint_url = "{store.endpoint}"
access_key = "{store.ACCESS_KEY}"
secret_key = "{store.SECRET_KEY}"
seal_after_s = 1
"""
    node = Node(sandbox, config=settings).start()
    tenant = node.init().load_tenant(TENANT)
    chats = [Chat(node, tenant, word) for word in ("wisteria", "camellia")]
    eventually("the conversations are sealed", lambda: is_archived(node, tenant, 2))
    assert any(tenant in item["Key"] for item in store.client.list_objects_v2(Bucket="archive")["Contents"])
    eventually("they are read from the bucket", lambda: all(chat.is_intact(node) for chat in chats))

    # The restart empties the node's cache.
    node.stop()
    store.stop()
    node.start().wait_ready()
    status, problem = chats[0].read(node)
    assert (status, problem.get("code")) == (503, "archive_unavailable"), problem
    chats.append(Chat(node, tenant, "magnolia"))
    eventually("chat continues without the bucket", lambda: chats[2].read(node)[0] == 200)
    eventually("the backlog grows", lambda: metric(node, "kaiwa_archive_unsealed_age_seconds") >= 5)
    assert chats[2].read(node)[0] == 200

    store.start()
    eventually("the backlog is sealed", lambda: is_archived(node, tenant, 3))
    eventually("the metric recovers", lambda: metric(node, "kaiwa_archive_unsealed_age_seconds") == 0)
    eventually("nothing is lost", lambda: all(chat.is_intact(node) for chat in chats))
    node.run("backup", "create", BACKUP)
    node.run("backup", "verify", BACKUP)
    node.kill()

    restored = Node(sandbox, 2, settings)
    restored.run("restore", BACKUP, "--config", restored.file, restored.peer)
    restored.start().wait_ready()
    eventually("the restored cluster has everything", lambda: all(chat.is_intact(restored) for chat in chats))
    restored.run("archive", "scrub")
