"""A three-node cluster whose faults a Prometheus server observes with the rules of ops/prometheus/alerts.yml.

To save time, the rules run without `for` clauses, with 20-second ranges and with some lower thresholds.
"""

import json
import re
import secrets
import subprocess

from harness import ROOT, Cluster, CommandError, Node, request, run, until
from monitoring.prometheus import Prometheus

# The thresholds that are lowered to save time.
THRESHOLDS = {
    "move_age_seconds) > 1800": "move_age_seconds) > 3",
    "lag_entries > 10000": "lag_entries > 100",
    "wait_seconds > 60": "wait_seconds > 3",
    "backlog_age_seconds) > 3 * 86400": "backlog_age_seconds) > 3",
    "lag_seconds > 3600": "lag_seconds > 3",
    "age_seconds > 10800": "age_seconds > 10",
    "export_lag_seconds > 10800": "export_lag_seconds > 15",
    "log_archive_lag_seconds) > 600": "log_archive_lag_seconds) > 15",
    "job_age_seconds > 3600": "job_age_seconds > 3",
    "start_time_seconds < 3600": "start_time_seconds < 60",
    "index_lag_seconds > 300": "index_lag_seconds > 10",
}
# An LD_PRELOAD library that delays or fails fdatasync while a marker file exists.
DISK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
static int is(const char *how) {
    char file[4096];
    snprintf(file, sizeof file, "%s-%s", getenv("KAIWA_TEST_DISK"), how);
    return access(file, F_OK) == 0;
}
int fdatasync(int file) {
    if (is("broken")) { errno = EIO; return -1; }
    if (is("slow")) usleep(300000);
    return ((int (*)(int))dlsym(RTLD_NEXT, "fdatasync"))(file);
}
"""


class MonitoredCluster(Cluster):
    """A running cluster with the sample `tenant`. Node 1 serves HTTPS, and node 3 has the small disk `small`."""

    def __init__(self, sandbox):
        folder = sandbox.folder
        sandbox.environment["KAIWA_ADMIN_KEY"] = secrets.token_hex(32)
        self.encryption = f'[encryption]\nkeys = [{{ name = "check", key = "{secrets.token_hex(32)}" }}]\n'
        super().__init__(sandbox, config=self.encryption)
        # Whether a scenario has ended without applying its fix.
        self.has_fault = False
        (folder / "small").mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=256m", "kaiwa", folder / "small")
        run("cc", "-shared", "-fPIC", "-x", "c", "-", "-o", folder / "disk.so", "-ldl", input=DISK)
        self.certify(400)
        one, _, three = self.nodes
        one.configure(f'[node]\napi_tls_cert_file = "{folder}/page.pem"\napi_tls_key_file = "{folder}/page.key"')
        three.data = folder / "small/data"
        three.configure(f'node.data_dir = "{three.data}"')
        for node in self.nodes:
            self.set_environment(node)
        self.start().init()
        self.tenant = one.load_sample_tenant('\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n')
        self.start_prometheus()

    def set_environment(self, node):
        node.environment |= {
            "SECRET": "a secret for this cluster alone, of more than 32 bytes",
            "LD_PRELOAD": f"{self.folder}/disk.so",
            "KAIWA_TEST_DISK": f"{self.folder}/disk-{node.number}",
            # One scenario slows every flush to 300 ms, and an election needs two flushes within its timeout.
            # See docs/operators/storage.md.
            "KAIWA_CLUSTER__ELECTION_MIN_MS": "1000",
            "KAIWA_CLUSTER__ELECTION_MAX_MS": "1400",
            "KAIWA_ARCHIVE__SEAL_AFTER_S": "1",
        }

    def new_node(self, number):
        """Returns a stopped node that can join the cluster."""
        node = Node(self.sandbox, number, self.encryption)
        self.set_environment(node)
        return node

    def set_disk(self, node, fault):
        """Makes a node's disk "slow" or "broken", or repairs it if `fault` is `None`."""
        for marker in self.folder.glob(f"disk-{node.number}-*"):
            marker.unlink()
        if fault:
            (self.folder / f"disk-{node.number}-{fault}").touch()

    def certify(self, days):
        """Generates a self-signed certificate for the public API that is valid for `days` days."""
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.folder / "page.key"]
        names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]
        run("openssl", "req", "-x509", *key, *names, "-days", days, "-out", self.folder / "page.pem")

    def start_prometheus(self):
        rules = (ROOT / "ops/prometheus/alerts.yml").read_text()
        rules = re.sub(r"\n +for: .*", "", re.sub(r"\[\d+[mh]\]", "[20s]", rules))
        rules = re.sub(r"offset \d+[mh]", "offset 20s", rules)
        for shipped, lowered in THRESHOLDS.items():
            assert shipped in rules, shipped
            rules = rules.replace(shipped, lowered)
        (self.folder / "alerts.yml").write_text(rules)
        config = f"""
global: {{ scrape_interval: 2s, evaluation_interval: 1s }}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: kaiwa
    static_configs: {targets(self.nodes)}
  - job_name: sites
    file_sd_configs: [{{ files: [sites.json], refresh_interval: 1s }}]
"""
        prometheus = Prometheus(self.sandbox, config)
        self.query, self.fires = prometheus.query, prometheus.fires
        # `rate` and `increase` need baseline samples from before the first fault.
        until("Prometheus scrapes the nodes", lambda: self.query("sum(count_over_time(up[20s])) > 12"), 60)

    def also_monitor(self, *nodes):
        """Sets the nodes of other clusters that Prometheus scrapes."""
        (self.folder / "sites.json").write_text(targets(nodes) if nodes else "[]")

    def token(self, role, name):
        words = ["--tenant", self.tenant, "--role", role, "--sub", name, "--kid", "check", "--secret-env", "SECRET"]
        return self.node(2).run("token", "issue", *words).strip()

    def call(self, method, path, token=None, body=None):
        """Sends one request to the public API of node 2, and returns the `Response`."""
        return request(method, self.node(2).api_url + path, token, body, timeout_s=20)

    def problems(self):
        """Returns what `kaiwa cluster status --check` reports, or an empty string if the cluster is healthy."""
        try:
            self.node(1).run("cluster", "status", "--check")
            return ""
        except CommandError as error:
            return str(error)

    def diagnose(self):
        """Returns the causes whose runbooks `kaiwa doctor` recommends."""
        urls = ",".join(node.admin_url for node in self.nodes)
        command = [self.sandbox.kaiwa, "doctor", "--json", "--remote", "--admin", urls]
        report = json.loads(subprocess.run(command, env=self.node(1).environment, capture_output=True).stdout)
        return {finding["runbook"] for check in report["checks"] for finding in check["findings"]}


def targets(nodes):
    return json.dumps([{"targets": [node.admin_url.removeprefix("http://") for node in nodes]}])
