"""Installs, monitors, upgrades and restores a cluster on Debian hosts with the commands in the operators' guides.

Every `sh` block in docs/operators that starts with `# On ...` is run. Only each node's ID and address, the names of the
artifacts and the backup interval are replaced. The hosts differ from real ones by longer election timeouts.

The newer package holds the same binary. It also sets the failpoint that makes a debug build support the next log
format. A release build ignores that, so its upgrade replaces the package and the processes, but not the format.
"""

import json
import re
import secrets
import shutil
import ssl
import textwrap
import time
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from urllib.parse import urlencode

import pytest

from harness import ROOT, CommandError, note, run, until
from harness.load import Customer, stop_and_verify
from release.distribution import Api, Shop

HEADING_OR_BLOCK = re.compile(r"^#+ (?P<heading>[^\n]+)|^ *```\w*\n(?P<code>.*?)^ *```", re.MULTILINE | re.DOTALL)
NEXT_FORMAT = "format::next_build=return"
OWNER = {"workspace": "My shop", "email": "olga@example.com", "password": secrets.token_urlsafe()}


@dataclass(frozen=True)
class Block:
    heading: str
    place: str
    script: str


@contextmanager
def step(outcome):
    yield
    note(outcome)


def read_blocks():
    for page in sorted((ROOT / "docs/operators").glob("*.md")):
        heading = None
        for match in HEADING_OR_BLOCK.finditer(page.read_text()):
            heading = match["heading"] or heading
            script = textwrap.dedent(match["code"] or "")
            if place := re.match("# On (.*)", script):
                yield Block(heading, place[1], script)


def newer_package(artifacts, work):
    root, package = work / "newer", work / "kaiwa_newer.deb"
    run("dpkg-deb", "--raw-extract", artifacts.deb, root)
    run("sed", "-i", "/^Version:/s/$/+next/", root / "DEBIAN/control")
    for unit in root.glob("usr/lib/systemd/system/*.service"):
        unit.write_text(unit.read_text().replace("[Service]", f"[Service]\nEnvironment=FAILPOINTS={NEXT_FORMAT}"))
    run("dpkg-deb", "-Znone", "--build", root, package)
    shutil.rmtree(root)
    return package


class HttpsCustomer(Customer):
    def __init__(self, api, token):
        self.api = api
        super().__init__([], token, rate=2)

    def call(self, method, path, body=None):
        return self.api.call(method, path, body, self.token)


class Deployment:
    """The machines of "Before you begin" in the installation guide."""

    def __init__(self, sandbox, artifacts, boot_host):
        self.manager, *self.nodes = map(boot_host, (9, 1, 2, 3))
        self.blocks, self.executed = list(read_blocks()), set()
        self.artifacts, self.newer = artifacts, newer_package(artifacts, sandbox.folder)
        self.manager.upload(artifacts.deb, artifacts.find("SHA256SUMS"), self.newer)
        old, new = (
            re.search(r"kaiwa_\S+\.deb", self.section(name)[0].script)[0]
            for name in ("Roll back", "Perform a rolling upgrade")
        )
        self.replacements = {old.removesuffix(".deb"): artifacts.deb.stem, new: self.newer.name, "*:0/15": "*:*:0/30"}

        self.manager.shell(
            "openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=chat.example -addext subjectAltName=DNS:chat.example"
            " -addext basicConstraints=CA:FALSE"
            " -out /etc/ssl/chat.example.pem -keyout /etc/ssl/private/chat.example.key"
        )
        certificate = self.manager.root / "etc/ssl/chat.example.pem"
        for node in self.nodes:
            shutil.copy(certificate, node.root / "etc/ssl/certs/ca-certificates.crt")
        run("mount", "--bind", self.manager.root / "etc/hosts", "/etc/hosts")
        sandbox.callback(run, "umount", "/etc/hosts")
        self.api = Api("https://chat.example", ssl.create_default_context(cafile=certificate))
        self.prometheus = Api("http://10.0.0.9:9090/api/v1")

    def section(self, heading):
        blocks = [block for block in self.blocks if block.heading == heading]
        assert blocks, f"the guides have no commands under `{heading}`"
        return blocks

    def execute(self, block, nodes=None):
        nodes = nodes or self.nodes
        places = {"the management host": [self.manager], "each node": nodes, "one node at a time": nodes}
        output = ""
        for host in places[block.place]:
            replacements = self.replacements | {"id=1 address=10.0.0.1": f"id={host.number} address={host.address}"}
            output += host.shell(
                re.sub("|".join(map(re.escape, replacements)), lambda match: replacements[match[0]], block.script)
            )
        self.executed.add(block)
        return output

    def follow(self, *headings, nodes=None):
        return "".join(self.execute(block, nodes) for heading in headings for block in self.section(heading))

    def query(self, expression):
        return self.prometheus.call("GET", "/query?" + urlencode({"query": expression}))["data"]["result"]

    def expect(self, expression):
        until(expression, lambda: self.query(expression), 300, interval_s=0.2)

    def expect_healthy(self):
        self.expect(f"count(kaiwa_ready == 1 and timestamp(kaiwa_ready) > {time.time()}) == 3")
        self.expect('absent(ALERTS{cause=~"KaiwaNo.*|KaiwaShard.*|KaiwaBackup.*|KaiwaReplicasDiverged"})')

    def wait_for_scheduled_backup(self):
        """Waits until a backup that the timer starts from now on has succeeded."""
        since, succeeded = time.time(), "journalctl --output=cat --unit=kaiwa-backup.service --since=@{:.6f}"
        until(
            "a scheduled backup",
            lambda: re.search("Starting.*Finished", self.manager.shell(succeeded.format(since)), re.DOTALL),
            300,
            interval_s=0.2,
        )
        self.expect(f'kaiwa_backup_last_run_timestamp_seconds{{outcome="ok"}} > {since}')

    def log_versions(self):
        (status,) = json.loads(self.manager.shell("kaiwa cluster status --json"))
        return {shard["version"] for shard in status["shards"]}

    def print_logs(self):
        for host in (self.manager, *self.nodes):
            with suppress(CommandError):
                print(host.shell("journalctl --unit='kaiwa*' --lines=25"))


def runs_newer_package(node):
    process = "/proc/" + node.shell("systemctl show --value --property=MainPID kaiwa").strip()
    assert node.shell(f"stat --format=%U {process}; readlink {process}/exe").split() == ["kaiwa", "/usr/bin/kaiwa"]
    return NEXT_FORMAT in node.shell(f"cat {process}/environ")


def install(site):
    with step("installed three nodes behind nginx"):
        site.follow("Create the keys", "Install the nodes", "Start the cluster", "Set up HTTPS")
    with step("the owner's link creates an account"):
        link = re.search(r"https://chat.example(/\S*)#\w+=(\S+)", site.follow("Create a tenant"))
        assert b"<script" in site.api.fetch("GET", link[1])
        site.api.call("POST", "/v1/invitations/accept", OWNER | {"token": link[2], "name": "Olga"})
        assert "has an owner" in site.manager.shell("! kaiwa tenant create 'My shop' 2>&1")
    with step("Prometheus evaluates every shipped rule, and sees the nodes and a scheduled backup"):
        site.follow("Metrics and alerts", "Schedule backups")
        site.wait_for_scheduled_backup()
        site.expect_healthy()
        expected = ["ok"] * (ROOT / "ops/prometheus/alerts.yml").read_text().count("- alert:")

        def health():
            return [
                rule["health"]
                for group in site.prometheus.call("GET", "/rules?type=alert")["data"]["groups"]
                for rule in group["rules"]
            ]

        until("all rules are evaluated", lambda: health() == expected, 60)
    with step("kaiwa doctor passes on each node"):
        site.follow("Check the deployment")


def wait_for_traffic(customers):
    since = time.monotonic()
    until(
        "each customer's messages are acknowledged",
        lambda: all(one.failure or one.acks and one.acks[-1][0] > since for one in customers),
        120,
    )


def upgrade(site, customers):
    prepare, restart, *finish = site.section("Perform a rolling upgrade")
    first, (version,) = site.nodes[0], site.log_versions()
    with step("upgraded one node and rolled it back, under traffic"):
        site.execute(prepare)
        site.execute(restart, [first])
        assert runs_newer_package(first)
        site.follow("Roll back", nodes=[first])
        assert not runs_newer_package(first)
    has_failpoints = b"format::next_build" in (first.root / "usr/bin/kaiwa").read_bytes()
    expected = version + 1 if has_failpoints else version
    with step(f"upgraded all nodes under traffic, from log version {version} to {expected}"):
        for node in site.nodes:
            site.execute(restart, [node])
            assert runs_newer_package(node)
            wait_for_traffic(customers)
        for block in finish:
            site.execute(block)
        until(f"version {expected} is enabled", lambda: site.log_versions() == {expected}, 60, interval_s=0.2)


def restore(site):
    with step("destroyed all nodes, and KaiwaNodeDown fired for each"), ExitStack() as outage:
        for node in site.nodes:
            outage.enter_context(node.killed())
            node.replace_disk()
        site.expect('count(ALERTS{cause="KaiwaNodeDown", alertstate="firing"}) == 3')
    with step("restored the last scheduled backup on new hosts"):
        # The guide asks for the version that took the backup.
        site.replacements = {
            old: site.newer.stem if new == site.artifacts.deb.stem else new for old, new in site.replacements.items()
        }
        for node in site.nodes:
            node.shell(f"export FAILPOINTS={NEXT_FORMAT}")
        site.follow("Install the nodes", "Restore the cluster")


def install_tarball(site, spare):
    with step("the tarball's units run a node on another host"):
        spare.upload(site.artifacts.find(f"{site.artifacts.deb.stem}.tar.gz"))
        site.follow("Tarball", nodes=[spare])
        site.manager.shell(
            "kaiwa cluster certs --dir secrets --node 4=10.0.0.4\n"
            "scp secrets/{ca.pem,node-4.*} 10.0.0.4:/etc/kaiwa/certs/; scp secrets/environment 10.0.0.4:/etc/kaiwa/"
        )
        site.execute(site.section("Install the nodes")[-1], [spare])
        site.execute(site.section("Start the cluster")[0], [spare])
        spare.shell("systemctl stop kaiwa")


def uninstall(site):
    with step("removing the package stops the node and keeps its data; purging keeps only backups"):
        node = site.nodes[0]
        node.shell("apt remove --yes kaiwa; test -s /var/lib/kaiwa/format; ! systemctl is-active kaiwa")
        node.shell("apt purge --yes kaiwa; test ! -e /var/lib/kaiwa; test ! -e /etc/kaiwa")
        site.manager.shell("mount -t tmpfs data /var/lib/kaiwa")
        site.manager.shell("apt purge --yes kaiwa; ls /var/backups/kaiwa/shard-0/*.backup")


def operate(site):
    shop = Shop(site.api, site.manager.shell)
    with step("a conversation with an attachment, over HTTPS"):
        verify_conversation = shop.converse()
    customers = [HttpsCustomer(site.api, shop.token("customer", f"customer-{number}")) for number in range(3)]
    wait_for_traffic(customers)
    upgrade(site, customers)
    with step("traffic and backups continue while a host is down, and its node starts at boot"):
        with site.nodes[0].killed():
            wait_for_traffic(customers)
            site.wait_for_scheduled_backup()
        site.expect_healthy()
    stop_and_verify(customers)
    site.wait_for_scheduled_backup()

    restore(site)
    total = sum(sum(customer.sent.values()) for customer in customers)
    with step(f"all {total} acknowledged messages are stored once and in order; sign-in, chat and backups work again"):
        stop_and_verify(customers)
        verify_conversation()
        site.api.call("POST", "/v1/login/password", OWNER)
        shop.converse()
        site.wait_for_scheduled_backup()
        site.expect_healthy()


@pytest.mark.isolated
@pytest.mark.timeout(2 * 3600)
def test_commands_of_the_guides(sandbox, artifacts, boot_host):
    with step("booted four hosts"):
        site = Deployment(sandbox, artifacts, boot_host)
    try:
        install(site)
        install_tarball(site, boot_host(4))
        operate(site)
        uninstall(site)
    except Exception:
        site.print_logs()
        raise
    assert site.executed == set(site.blocks)
    note(f"all {len(site.blocks)} command blocks of the guides passed")
