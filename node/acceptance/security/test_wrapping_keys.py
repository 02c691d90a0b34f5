"""With a wrapping key, a copy of a data directory or a backup shows nothing, and is useless without that key."""

import base64
import hashlib
import json
import re
import secrets
import shutil
import tomllib
from datetime import UTC, datetime

import pytest
import tomli_w

from harness import CommandError, ContactCenter, request, run, until, wait_for
from security.server import found_in

MESSAGE, CUSTOMER, ATTRIBUTE = "quetzalword", "customer-okapi", "attribute-narwhal"
CONTACT, STAFF, ADDRESS, RESOURCE = "Contact Axolotl", "staff-pangolin", "capybara@example.org", "resource-tapir"
MARKERS = sorted([MESSAGE, CUSTOMER, ATTRIBUTE, CONTACT, STAFF, ADDRESS, RESOURCE])
SETTINGS = f"""
[[agent]]
name = "{STAFF}"
role = "supervisor"
queues = ["support"]
channels = {{ email = {{ concurrent_max = 1 }} }}
[[secret]]
name = "{RESOURCE}"
value = "harmless"
"""


def key_file(sandbox):
    path = sandbox.folder / f"{secrets.token_hex(4)}.key"
    path.write_bytes(base64.b64encode(secrets.token_bytes(32)) + b"\n")
    return {"file": str(path)}


def set_keys(node, current, *previous):
    """Replaces the node's `[encryption]` section. `current` may be `None`."""
    keys = {"previous_wrapping_keys": list(previous)} | ({"wrapping_key": current} if current else {})
    node.file.write_text(tomli_w.dumps(tomllib.loads(node.file.read_text()) | {"encryption": keys}))


def shop(sandbox, key, size=1, config=""):
    """Returns a running cluster that has stored each of `MARKERS`."""
    cluster = ContactCenter(sandbox, size, config)
    if key:
        for node in cluster.nodes:
            set_keys(node, key)
    cluster.open("web_chat").load(SETTINGS)
    node, cluster.supervisor = cluster.nodes[0], cluster.token("supervisor", STAFF)
    body = {"channel": "web_chat", "attributes": {"order": ATTRIBUTE}, "message": {"text": MESSAGE}}
    started = cluster.ask("POST", "/v1/conversations", body, cluster.token("customer", CUSTOMER))
    cluster.conversation = started["receipt"]["conversation"]
    cluster.ask("PATCH", f"/v1/contacts/{CUSTOMER}", {"fields": {"name": CONTACT}}, cluster.supervisor)
    node.run("user", "invite", cluster.tenant, STAFF, "--email", ADDRESS)
    assert_readable(cluster)
    return cluster


def assert_readable(cluster):
    """Asserts that each running node has the transcript, and finds it in its search index."""
    for node in cluster.up:
        node.wait_ready()

        def text(path, node=node):
            return node.call("GET", path, cluster.supervisor).text

        until("the message is found", lambda: cluster.conversation in text(f"/v1/search?text={MESSAGE}"))
        assert MESSAGE in text(f"/v1/conversations/{cluster.conversation}/entries")


def version(node):
    """Returns the version of the wrapping key that the node's metrics report as in use."""
    metrics = request("GET", f"{node.admin_url}/metrics").text
    (found,) = re.findall(r'^kaiwa_wrapping_key_info\{version="(.+)"\} 1$', metrics, re.MULTILINE)
    return found


def digests(folder):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in folder.rglob("*") if path.is_file()}


def refusal(node):
    """Returns why the stopped node does not start. Asserts that the attempt changes no file."""
    before = digests(node.data)
    with pytest.raises(CommandError) as failure:
        run(node.kaiwa, "serve", "--config", node.file, env=node.environment, timeout=120)
    assert digests(node.data) == before
    return str(failure.value)


def restore(node, location, *options):
    node.kill()
    shutil.rmtree(node.data, ignore_errors=True)
    node.run("restore", location, "--config", node.file, node.peer, *options)


def test_nothing_is_readable_on_disk_or_in_a_backup(sandbox):
    """Names, addresses and messages are in no file, and the node serves and finds them after a crash."""
    cluster, backups = shop(sandbox, key_file(sandbox)), sandbox.folder / "backups"
    (node,) = cluster.nodes
    # A backup also makes the node write its snapshots and the index.
    node.run("backup", "create", backups)
    node.kill()
    assert found_in(node.data, *MARKERS) == found_in(backups, *MARKERS) == []
    terms = list(node.data.glob("search/*/*.term"))
    assert terms
    assert all(path.read_bytes().startswith(b"kaiwa-e1") for path in terms if path.stat().st_size)
    node.start()
    assert_readable(cluster)
    assert "must be rebuilt" not in node.log()


def test_a_key_can_be_set_one_node_at_a_time(sandbox):
    """Each node encrypts what it has, and the next backup to the same location is a full, encrypted one."""
    cluster, backups, key = shop(sandbox, None, size=3), sandbox.folder / "backups", key_file(sandbox)
    cluster.nodes[0].run("backup", "create", backups)
    assert {CUSTOMER, ATTRIBUTE, STAFF, ADDRESS, RESOURCE} <= set(found_in(cluster.nodes[0].data, *MARKERS))
    for node in cluster.nodes:
        node.stop()
        set_keys(node, key)
        node.start()
        assert_readable(cluster)
    for node in cluster.nodes:
        until("the old files are gone", lambda node=node: not found_in(node.data, *MARKERS), 90, interval_s=2)
    cluster.nodes[0].run("backup", "create", backups)
    cluster.nodes[0].run("backup", "prune", backups, "--config", cluster.nodes[0].file)
    assert found_in(backups, *MARKERS) == []


def test_an_empty_node_is_filled_from_its_peers(sandbox):
    """Peers have different storage keys, and the copy is encrypted with a new one."""
    cluster = shop(sandbox, key_file(sandbox), size=3)
    node = cluster.nodes[2]
    node.kill()
    shutil.rmtree(node.data)
    node.start()
    assert_readable(cluster)
    assert found_in(node.data, *MARKERS) == []


def test_a_missing_or_wrong_key_stops_the_start_and_changes_nothing(sandbox):
    """The error names the key that is needed, and the right key still works afterward."""
    key = key_file(sandbox)
    cluster = shop(sandbox, key)
    (node,) = cluster.nodes
    needed = version(node)
    node.stop()
    for wrong, expected in [
        (None, "`encryption.wrapping_key` is not set"),
        (key_file(sandbox), needed),
        ({"file": str(sandbox.folder / "missing.key")}, "missing.key"),
        ({"command": ["sh", "-c", "echo access denied >&2; exit 1"]}, "access denied"),
    ]:
        set_keys(node, wrong)
        assert expected in refusal(node)
    set_keys(node, {"command": ["cat", key["file"]]})
    node.start()
    assert_readable(cluster)
    assert version(node) == needed


def test_a_rotation_needs_no_restart_and_reaches_older_backups(sandbox):
    """After a reload and a backup, only the new key opens the data directory and the location."""
    old, new, backups = key_file(sandbox), key_file(sandbox), sandbox.folder / "backups"
    cluster = shop(sandbox, old)
    (node,) = cluster.nodes
    node.run("backup", "create", backups)
    first, files = version(node), digests(backups / "shard-1")
    set_keys(node, new)
    with pytest.raises(CommandError, match=first):
        node.run("config", "reload")
    assert version(node) == first

    set_keys(node, new, old)
    node.run("config", "reload")
    assert version(node) != first
    assert version(node) in node.run("backup", "create", backups)
    assert digests(backups / "shard-1").keys() >= files.keys()
    set_keys(node, new)
    node.restart()
    assert_readable(cluster)

    with pytest.raises(CommandError, match="--config"):
        node.run("backup", "verify", backups)
    node.run("backup", "verify", backups, "--config", node.file)
    node.stop()
    set_keys(node, old)
    assert "needs the wrapping key" in refusal(node)
    with pytest.raises(CommandError, match="cannot decrypt the backup"):
        restore(node, backups)
    set_keys(node, new)
    restore(node, backups)
    assert found_in(node.data, *MARKERS) == []
    node.start()
    assert_readable(cluster)


def test_the_archived_log_is_encrypted_and_restores_a_point_in_time(sandbox):
    """Log archiving needs no passphrase of its own, and an offline recovery opens the restored directory."""
    backups = sandbox.folder / "backups"
    backups.mkdir()
    cluster = shop(sandbox, key_file(sandbox), config=f'[log_archive]\nurl = "{backups}"\ninterval_s = 1')
    (node,) = cluster.nodes
    node.run("backup", "create", backups)
    time = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")

    def is_archived():
        listed = node.run("backup", "list", backups, "--config", node.file)
        ends = re.findall(r"^restorable from .* (\S+)$", listed, re.MULTILINE)
        return ends and datetime.fromisoformat(ends[-1]) > datetime.fromisoformat(time)

    until("the time can be restored", is_archived, interval_s=1)
    assert found_in(backups, *MARKERS) == []
    restore(node, backups, "--time", time)
    node.start(KAIWA_LOG_ARCHIVE__URL=str(sandbox.folder / "later"))
    assert_readable(cluster)
    node.stop()
    node.run("cluster", "recover", "--config", node.file, "--accept-data-loss")


def test_a_transit_key_is_rotated_in_vault(sandbox):
    """The node needs only the documented policy, and runs on while Vault is down, but does not start."""
    (port,), root = sandbox.free_ports(1), secrets.token_hex(16)
    options = ["-dev", "-dev-no-store-token", f"-dev-root-token-id={root}", f"-dev-listen-address=127.0.0.1:{port}"]
    server, url = sandbox.spawn("vault", "vault", "server", *options), f"http://127.0.0.1:{port}/v1"
    wait_for(f"{url}/sys/health", 60, server)

    def vault(path, **body):
        return request("POST", f"{url}/{path}", None, json.dumps(body).encode(), {"X-Vault-Token": root}).require()

    vault("sys/mounts/transit", type="transit")
    vault("transit/keys/kaiwa")
    paths = (f'path "transit/{one}/kaiwa" {{ capabilities = ["update"] }}' for one in ("encrypt", "decrypt"))
    vault("sys/policies/acl/kaiwa", policy="\n".join(paths))
    token_file = sandbox.folder / "vault-token"
    token = vault("auth/token/create", policies=["kaiwa"])["auth"]["client_token"]
    token_file.write_text(token)
    cluster = shop(sandbox, {"transit_url": f"{url}/transit", "key": "kaiwa", "token_file": str(token_file)})
    (node,), backups = cluster.nodes, sandbox.folder / "backups"
    node.run("backup", "create", backups)
    assert version(node) == "transit:kaiwa:v1"

    vault("transit/keys/kaiwa/rotate")
    node.run("config", "reload")
    assert version(node) == "transit:kaiwa:v2"
    assert "transit:kaiwa:v2" in node.run("backup", "create", backups)
    vault("transit/keys/kaiwa/config", min_decryption_version=2)
    restore(node, backups)
    token_file.write_text("expired")
    assert "403" in refusal(node)
    token_file.write_text(token)
    node.start()
    assert_readable(cluster)

    server.stop()
    node.run("config", "reload")
    assert_readable(cluster)
    with pytest.raises(CommandError, match="unreachable"):
        node.run("backup", "create", backups)
    node.stop()
    assert "the key service is unreachable" in refusal(node)
    assert found_in(node.data, *MARKERS) == []


def test_diverged_data_is_neither_left_unencrypted_nor_left_to_an_old_key(sandbox):
    """The first start with a key refuses unencrypted diverged data, and a rotation reaches the encrypted kind."""
    cluster, old, new = shop(sandbox, None), key_file(sandbox), key_file(sandbox)
    (node,) = cluster.nodes
    node.stop()
    aside = node.data / "diverged-1"
    aside.mkdir()
    set_keys(node, old)
    with pytest.raises(CommandError, match="diverged-1 would stay unencrypted"):
        run(node.kaiwa, "serve", "--config", node.file, env=node.environment, timeout=120)
    aside.rmdir()
    node.start()
    assert_readable(cluster)

    aside.mkdir()
    for path in [*node.data.glob("storage-key*"), *node.data.glob("encrypted-*")]:
        shutil.copy(path, aside)
    set_keys(node, new, old)
    node.run("config", "reload")
    assert [version(node) in path.read_text() for path in aside.glob("storage-key*")] == [True, True]
