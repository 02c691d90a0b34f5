"""Tests the routing, grouping and inhibition in ops/prometheus/alertmanager.yml on an Alertmanager. Requires root."""

import re
import shutil
from pathlib import Path

import pytest

from harness import ROOT, request, run, until, wait_for

pytestmark = pytest.mark.isolated

CONFIG = ROOT / "ops/prometheus/alertmanager.yml"
RULES = (ROOT / "ops/prometheus/alerts.yml").read_text()
LABELS = {
    cause: {"alertname": alert, "severity": severity, "cause": cause}
    for alert, severity, cause in re.findall(r"- alert: (\w+)\s+labels: { severity: (\w+), cause: (\w+) }", RULES)
}


@pytest.fixture(scope="module")
def alertmanager():
    """The program's path. Debian's build reads its templates from /usr/share, even if it was unpacked elsewhere."""
    program = Path(shutil.which("prometheus-alertmanager")).resolve()
    if not program.is_relative_to("/usr"):
        run("mount", "-t", "overlay", "-o", f"lowerdir={program.parents[1]}/share:/usr/share", "kaiwa", "/usr/share")
    return program


@pytest.fixture
def notify(sandbox, alertmanager):
    """A function that fires `(cause, labels)` pairs and returns each notification's receiver and causes, sorted."""
    (port,) = sandbox.free_ports(1)
    url = f"http://127.0.0.1:{port}"
    options = [
        f"--storage.path={sandbox.folder}",
        f"--web.listen-address=127.0.0.1:{port}",
        "--cluster.listen-address=",
    ]
    process = sandbox.spawn("alertmanager", alertmanager, f"--config.file={CONFIG}", *options)
    wait_for(f"{url}/-/ready", process=process)

    def groups(query=""):
        return request("GET", f"{url}/api/v2/alerts/groups{query}").require().json

    def fire(*alerts):
        body = [{"labels": LABELS[cause] | labels} for cause, labels in alerts]
        request("POST", f"{url}/api/v2/alerts", body=body).require()
        until("all alerts are grouped", lambda: sum(len(group["alerts"]) for group in groups()) == len(alerts))
        return sorted(
            (group["receiver"]["name"], sorted(alert["labels"]["cause"] for alert in group["alerts"]))
            for group in groups("?inhibited=false")
        )

    return fire


def test_configuration_names_only_alerts_and_causes_that_exist():
    names = {name for labels in LABELS.values() for name in labels.values()}
    assert set(re.findall(r"Kaiwa\w+", CONFIG.read_text())) <= names


def test_outage_sends_one_page_and_one_ticket(notify):
    notifications = notify(
        ("KaiwaShardWithoutLeader", {"shard": "1"}),
        ("KaiwaNoNodeReady", {}),
        ("KaiwaRequestsFailing", {"instance": "a"}),
        ("KaiwaLatencyBudgetBurn", {}),
        ("KaiwaNodeDown", {"instance": "b"}),
        ("KaiwaReplicaClosed", {"instance": "c"}),
        ("KaiwaNodeNotReady", {"instance": "c"}),
    )
    assert notifications == [
        ("pager", ["KaiwaNoNodeReady", "KaiwaShardWithoutLeader"]),
        ("tickets", ["KaiwaNodeDown", "KaiwaReplicaClosed"]),
    ]


def test_unrelated_faults_hide_nothing(notify):
    notifications = notify(
        ("KaiwaShardWithoutLeader", {"helm_release": "other"}),
        ("KaiwaSiteNotServing", {"instance": "a"}),
        ("KaiwaRequestsFailing", {"instance": "b"}),
        ("KaiwaReplicaClosed", {"instance": "b"}),
        ("KaiwaNodeNotReady", {"instance": "c"}),
    )
    assert notifications == [
        ("pager", ["KaiwaRequestsFailing"]),
        ("pager", ["KaiwaShardWithoutLeader"]),
        ("pager", ["KaiwaSiteNotServing"]),
        ("tickets", ["KaiwaNodeNotReady", "KaiwaReplicaClosed"]),
    ]
