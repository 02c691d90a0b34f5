"""Tests backup and restore with an S3-compatible store."""

from harness import Node
from storage.object_store import ObjectStore

LOCATION = "s3://backups/kaiwa"


def test_restore_of_two_backups_has_the_same_tenants_and_agents(sandbox):
    def contents(node):
        return node.ask("GET", "/v1/admin/tenants"), node.ask("GET", f"/v1/admin/tenants/{tenant}/agents")

    sandbox.environment["KAIWA_BACKUP_KEY"] = "thirty-two bytes that nobody knows of"
    ObjectStore(sandbox, "backups")
    node = Node(sandbox).start()
    tenant = node.init().load_sample_tenant()
    node.run("backup", "create", LOCATION)
    node.ask("PUT", f"/v1/admin/tenants/{tenant}", {"name": "After the first backup"})
    node.run("backup", "create", LOCATION)
    node.run("backup", "verify", LOCATION)
    before = contents(node)
    node.kill()

    restored = Node(sandbox, 2)
    restored.run("restore", LOCATION, "--config", restored.file, restored.peer)
    restored.start().wait_ready()
    assert contents(restored) == before
