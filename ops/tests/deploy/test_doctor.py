"""Causes the faults that `kaiwa doctor` must find, and searches its support bundle for planted secrets.

Requires root and a build with failpoints. ops/tests/monitoring/test_runbooks.py causes other faults, such as damaged
files.
"""

import json
import os
import resource
import shutil
import signal
import subprocess
import tarfile
from contextlib import contextmanager

import pytest

from deploy.containers import IMAGE_USER
from deploy.probes import CLUSTER_SETTINGS, POLL_S, refused, tenant_id
from harness import SHOP, FakeServer, Node, Reply, fake_clock, note, request, run, until, within

pytestmark = pytest.mark.isolated

# Every secret, name and path contains this word.
CANARY = "canary"
KEY = f"{CANARY}-admin-key-0123456789"
ALL = "--admin=" + ",".join(f"http://127.0.0.{number}:9000" for number in (1, 2, 3))
CONFIG = """
[node]
id = {number}
data_dir = "{folder}/disk/data"
zone = "canary-zone"
cluster_listen = "127.0.0.{number}:7000"
api_listen = "127.0.0.{number}:8000"
admin_listen = "127.0.0.{number}:9000"
api_advertise = "https://canary.example"
[tls]
ca_file = "{certs}/ca.pem"
cert_file = "{certs}/node-{number}.pem"
key_file = "{certs}/node-{number}.key"
[auth]
admin_keys = [{{ name = "canary-operator", key_env = "OPERATOR_KEY" }}]
[encryption]
keys = [{{ name = "canary-key", key_file = "{folder}/encryption.key" }}]
[mail]
smtp_url = "smtp://canary-mail.example"
from = "canary@example.org"
username = "canary-user"
password = "canary-password"
"""


class ExaminedNode(Node):
    """A node with mutual TLS, its own small disk, and no variables but those that it needs."""

    def __init__(self, engine, number):
        super().__init__(engine.sandbox, number, host=f"127.0.0.{number}", ports=(7000, 8000, 9000))
        # Every user can run this copy of the binary.
        self.kaiwa = kaiwa = engine.root / "opt/kaiwa"
        self.folder, self.certs = engine.folder / CANARY / f"node-{number}", engine.folder / CANARY / "certs"
        self.file, self.disk, self.data = self.folder / "node.toml", self.folder / "disk", self.folder / "disk/data"
        self.environment = {f"KAIWA_CLUSTER__{key.upper()}": str(value) for key, value in CLUSTER_SETTINGS.items()}
        self.environment["OPERATOR_KEY"] = KEY
        self.disk.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "disk", self.disk)
        run(kaiwa, "cluster", "certs", "--dir", self.certs, "--node", number)
        files = {
            "node.toml": CONFIG.format(number=number, folder=self.folder, certs=self.certs),
            "environment": f'# OPERATOR_KEY=commented out\nOPERATOR_KEY="{KEY}"\n',
            "encryption.key": CANARY * 8,
        }
        for name, content in files.items():
            (self.folder / name).touch(0o600)
            (self.folder / name).write_text(content)

    def start(self, *arguments, join="127.0.0.1,127.0.0.2,127.0.0.3", **options):
        return super().start("--join", join, *arguments, **options)

    def run(self, *arguments, **environment):
        environment |= {"KAIWA_ADMIN_KEY": KEY, "KAIWA_ADMIN_URL": self.admin_url}
        return run(self.kaiwa, *arguments, env=os.environ | environment)

    def doctor(self, *options, user=None, **environment):
        """Returns the exit code, and each finding as `severity check: summary`."""
        command = [self.kaiwa, "doctor", "--json", "--config", self.file, *options]
        done = subprocess.run(command, env=environment, user=user, capture_output=True, text=True)
        assert done.stdout, done.stderr
        self.output = done.stdout
        checks = json.loads(done.stdout)["checks"]
        return done.returncode, [
            f"{one['severity']} {check['check']}: {one['summary']}" for check in checks for one in check["findings"]
        ]

    def wait_for(self, description, condition, *options, **environment):
        assert within(60, lambda: condition(*self.doctor(*options, **environment)), POLL_S), (
            f"expected {description}, but got {self.doctor(*options, **environment)}"
        )

    def finds(self, expected, *options, code=1, **environment):
        self.wait_for(
            expected,
            lambda exit_code, found: exit_code == code and any(one.startswith(expected) for one in found),
            *options,
            **environment,
        )

    def is_healthy(self, *options):
        self.wait_for("no findings", lambda code, found: (code, found) == (0, []), "--strict", *options)


@pytest.fixture
def nodes(engine):
    """Three nodes that have never run."""
    # A file is exposed only if other users can enter its directories.
    engine.folder.chmod(0o755)
    return [ExaminedNode(engine, number) for number in (1, 2, 3)]


@contextmanager
def replaced(path, content):
    original = path.read_bytes()
    path.write_bytes(content)
    yield
    path.write_bytes(original)


def test_configuration_faults(nodes):
    node = nodes[0]
    node.is_healthy("--offline")
    assert not node.data.exists(), "the doctor created the data directory"
    node.finds("error configuration: the configuration cannot be loaded", KAIWA_NODE__ID="one")
    node.finds("error configuration: no admin key", KAIWA_AUTH__ADMIN_KEYS="[]")
    node.finds(
        "error configuration: `node.api_listen` is not an address", "--offline", KAIWA_NODE__API_LISTEN="192.0.2.1:8000"
    )
    node.finds("warning configuration: no encryption key", "--offline", code=0, KAIWA_ENCRYPTION__KEYS="[]")
    node.finds("warning configuration: no encryption key", "--offline", "--strict", KAIWA_ENCRYPTION__KEYS="[]")
    assert node.doctor("--offline", "--strict", "--skip=configuration", KAIWA_ENCRYPTION__KEYS="[]") == (0, [])
    with replaced(node.file, f'[node]\nid = 1\ndata_dir = "{node.data}"\n[tls]\ninsecure_plaintext = true'.encode()):
        node.finds("warning configuration: traffic between nodes", KAIWA_NODE__CLUSTER_LISTEN="10.99.0.1:7000")


def test_permission_faults(nodes):
    node = nodes[0]
    node.certs.chmod(0o755)
    secrets = [node.file, node.folder / "environment", node.folder / "encryption.key", node.certs / "node-1.key"]
    for file in secrets:
        file.chmod(0o644)
        node.finds("error permissions: every local user can read", "--offline")
        assert str(file) in node.output
    node.finds("error permissions: this user cannot write", "--offline", user=IMAGE_USER)
    for file in secrets:
        file.chmod(0o600)
    (node.data / "restored").mkdir(parents=True)
    node.finds("warning permissions: every local user can access", "--offline", code=0)
    os.chown(node.data, IMAGE_USER, IMAGE_USER)
    node.finds("error permissions: the data directory contains files of another user", "--offline")


def test_certificate_faults(nodes):
    node, unusable = nodes[0], "error certificates: the files in `[tls]`"
    node.finds(
        "warning certificates: `tls.cert_file` expires within 10 days", "--offline", code=0, **fake_clock("+720d")
    )
    node.finds("error certificates: `tls.cert_file` has expired", "--offline", **fake_clock("+731d"))
    node.finds(unusable, "--offline", KAIWA_NODE__ID="2")
    node.finds(unusable, "--offline", KAIWA_TLS__KEY_FILE=node.certs / "node-2.key")
    node.run("cluster", "certs", "--dir", node.folder / "other", "--node=1")
    node.finds(unusable, "--offline", KAIWA_TLS__CA_FILE=node.folder / "other/ca.pem")
    node.finds(
        "error certificates: the HTTPS",
        "--offline",
        KAIWA_NODE__API_TLS_CERT_FILE="missing",
        KAIWA_NODE__API_TLS_KEY_FILE="missing",
    )


def test_disk_faults(nodes):
    node = nodes[0]
    run("mount", "-o", "remount,size=32m", node.disk)
    node.finds("error disk: the data volume has 32 of 32 MiB", "--offline")
    run("mount", "-o", "remount,size=700m", node.disk)
    run("fallocate", "--length=634M", node.disk / "filler")
    node.finds("warning disk: the data volume has 66 of 700 MiB", "--offline", code=0)


def test_missing_files_of_a_stopped_node(nodes):
    node, missing = nodes[0], "error storage: files of the data directory are missing"

    def storage():
        node.doctor("--offline")
        return next(check for check in json.loads(node.output)["checks"] if check["check"] == "storage")

    def files():
        return {path: path.stat().st_mtime_ns for path in node.data.rglob("*")}

    node.start(join="127.0.0.1")
    node.is_healthy("--skip=backup,quorum")
    assert storage()["status"] == "skipped", "the running node holds the directory"
    node.kill()
    for names, expected in [
        (["identity", "identity.copy"], ["`identity` and its copy are missing"]),
        (["rows", "shards/1/log"], ["the key-value store is missing", "the Raft log is missing"]),
        (["shards/1/snapshots"], ["`snapshots` is missing"]),
    ]:
        intact = storage()
        assert intact["status"] == "ok" and intact["scope"]
        moves = [(node.data / name, node.disk / f"moved-{index}") for index, name in enumerate(names)]
        for path, aside in moves:
            path.rename(aside)
        before = files()
        node.finds(missing, code=3)
        node.finds(missing, "--offline")
        assert all(words in node.output for words in expected), node.output
        assert files() == before, "the doctor changed the data directory"
        for path, aside in moves:
            aside.rename(path)


def test_lost_data_directories(nodes):
    first, second, third = nodes
    for node in nodes:
        node.start()
    third.is_healthy(ALL, "--skip=backup")
    for node in (first, second):
        node.kill()
    for node in (first, second):
        shutil.rmtree(node.data)
    second.start()
    third.finds("warning replicas: node 2 has no data of shards [0, 1]")
    assert "cluster recover" not in third.output
    first.start()
    third.finds("error quorum: nodes [1, 2], a majority of the voters, have lost shards [0, 1]")
    assert "kaiwa cluster recover" in third.output and "Start the unreachable nodes" not in third.output


def startup_faults(nodes):
    node = nodes[0]
    node.finds("error connection: a node's admin API is unreachable", code=3)
    node.start()
    node.finds("error readiness: node 1 does not belong to a cluster")
    assert "do not initialize it again" in node.output
    node.finds("error connection: a node rejected the admin key", "--key=another-key-0123456789")
    node.finds("error connection: a node did not return its status", "--admin=http://127.0.0.1:8000")
    for other in nodes[1:]:
        other.start()


def backup_faults(nodes):
    node = nodes[0]
    node.finds("warning backup: the cluster has never been backed up", ALL, code=0)
    node.run("backup", "create", node.folder / "plain")
    node.finds("warning backup: the last backup is not encrypted", code=0)
    with refused("node.toml"):
        node.run("backup", "create", node.file)
    node.finds("error backup: the latest backup failed")
    node.run("backup", "create", node.folder / "encrypted", KAIWA_BACKUP_KEY=CANARY * 8)
    node.finds("error backup: no backup has succeeded since", **fake_clock("+27h"))
    node.finds("error backup: no backup has succeeded since", "--max-backup-age=1s")
    node.is_healthy(ALL)


def node_faults(nodes):
    first, _, third = nodes
    third.run("cluster", "drain", "--delay=0s", "--period=0s")
    third.finds("warning readiness: node 3 is draining", code=0)
    resource.prlimit(third.process.pid, resource.RLIMIT_NOFILE, (1024, 1024))
    third.finds("warning limits: the open file limit of node 3 is 1024", code=0)
    third.kill()
    third.start(FAILPOINTS="format::next_build=return", **fake_clock("-5s"))
    first.finds("error clock: node 3", ALL)
    first.finds("warning versions: the nodes support different log format versions", ALL)


def quorum_faults(nodes):
    first, second, third = nodes
    third.kill()
    first.finds("error peers: node 1 cannot reach node 3")
    first.finds("warning quorum: shards [0, 1] lose their quorum")
    second.process.send_signal(signal.SIGSTOP)
    second.finds("error connection", "--timeout=1s", code=3)
    second.kill()
    first.finds("error quorum: node 1 sees no leader")
    first.finds("error readiness: node 1 is not ready")
    third.finds("error peers: this machine cannot connect to node 2", code=3)
    assert "connect to node 1" not in third.output


def storage_faults(nodes):
    first, second, third = nodes
    third.finds(
        "error storage: the data directory belongs to node 2, not 3", "--offline", KAIWA_NODE__DATA_DIR=second.data
    )
    for name, expected in [("format", "this build"), ("identity", "the data directory's identity file")]:
        with replaced(third.data / name, b"2"):
            # The node repairs the file from its copy.
            assert not [one for one in third.doctor("--offline")[1] if one.startswith("error storage")]
            with replaced(third.data / f"{name}.copy", b"damaged"):
                third.finds(f"error storage: {expected}", "--offline")
    second.start()
    third.start()
    first.is_healthy(ALL)


def read_bundle(path):
    assert path.stat().st_mode & 0o077 == 0
    with tarfile.open(path) as archive:
        files = {
            member.name.removeprefix("kaiwa-support/"): archive.extractfile(member).read().decode()
            for member in archive
        }
    for name, text in files.items():
        leaks = [
            line
            for line in text.splitlines()
            if any(secret in line.lower() for secret in (CANARY, "private key", "127.0.0.2"))
        ]
        assert not leaks, f"{name} has {leaks}"
    return files


def plant_customer_data(node):
    shop = SHOP.format(agent=f"{CANARY}-agent", channels="web_chat = { concurrent_max = 1 }").replace(
        "support", f"{CANARY}-queue"
    )
    (node.folder / "shop.toml").write_text(shop.replace("Shop", CANARY))
    tenant = tenant_id(node.run("tenant", "load", node.folder / "shop.toml", SECRET=CANARY * 8))
    claims = [f"--tenant={tenant}", "--role=customer", f"--sub={CANARY}", "--kid=check", "--secret-env=SECRET"]
    token, url = node.run("token", "issue", *claims, SECRET=CANARY * 8).strip(), "http://127.0.0.1:8000"
    request("POST", f"{url}/v1/conversations", token, {"channel": "web_chat", "message": {"text": CANARY}}).require()
    for path in (CANARY, f"v1/conversations/{CANARY}"):
        request("GET", f"{url}/{path}", token)


def bundle_has_no_canaries(nodes):
    node, bundle = nodes[1], nodes[1].folder / "bundle.tar.gz"
    plant_customer_data(node)
    until(
        "the metrics name the queue",
        lambda: any(CANARY in request("GET", f"{one.admin_url}/metrics").text for one in nodes),
    )
    with refused(CANARY):
        node.run("backup", "create", node.file)
    node.finds("error backup: the latest backup failed")
    node.doctor(f"{ALL},http://user:{CANARY}@127.0.0.9:9000", "--bundle", bundle)
    assert CANARY in node.output, "the operator's own report lacks the details"
    files = read_bundle(bundle)
    per_node = {f"node-{number}/{name}" for number in (1, 2, 3) for name in ("status.json", "metrics.txt")}
    assert set(files) == {"report.txt", "report.json", "system.json", "settings.txt", *per_node}
    assert "the latest backup failed" in files["report.txt"] and 'queue="redacted-' in "".join(files.values())
    assert {"node.id = 2", "mail.password = [set]"} <= set(files["settings.txt"].splitlines())
    with refused("exists"):
        node.run("doctor", "--remote", "--bundle", bundle)
    bundle.unlink()
    node.doctor("--bundle", bundle, KAIWA_NODE__ID=CANARY)
    assert "the configuration cannot be loaded" in read_bundle(bundle)["report.txt"]


def proxy_without(node, blocked):
    """Returns the `--admin` option for a proxy that fails requests for one path."""

    def respond(incoming):
        if incoming.target == blocked:
            return Reply(502)
        response = request("GET", node.admin_url + incoming.target, headers=incoming.headers)
        return Reply(response.status, response.content)

    return f"--admin={FakeServer(node.sandbox, respond).url}"


def site_faults_and_missing_responses(nodes):
    first, second, third = nodes
    # Its peers would repair the empty node before it forms a cluster of its own.
    for node in nodes:
        node.kill()
    shutil.rmtree(third.data)
    third.start(join="127.0.0.3", KAIWA_SITE__NAME="east")
    status = f"{third.admin_url}/v1/admin/cluster/status"
    until("node 3 forms a cluster", lambda: json.loads(request("GET", status, KEY).require().text)["cluster"], 60)
    first.start()
    second.start()
    third.finds("error sites: node 3 reports")
    first.finds("error peers: the nodes belong to different clusters", ALL)
    admin = proxy_without(third, "/v1/admin/cluster/backups")
    third.finds("error backup: node 3 did not return its backup history", admin)
    with refused("warning: could not check the shards' quorums"):
        third.run("site", "status", proxy_without(third, "/v1/admin/cluster/status"))


STEPS = [
    startup_faults,
    backup_faults,
    node_faults,
    quorum_faults,
    storage_faults,
    bundle_has_no_canaries,
    site_faults_and_missing_responses,
]


@pytest.mark.timeout(1800)
def test_faults_of_a_running_cluster(nodes):
    """Each step starts from the cluster that the previous one left."""
    for step in STEPS:
        step(nodes)
        note(step.__name__)
