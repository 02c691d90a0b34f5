"""Validates the chart's Prometheus Operator resources, and runs the alert tests on the chart's rules."""

import pytest
import yaml
from cloudcoil.models.prometheus_operator import v1

from deploy.chart import render
from harness import ROOT, run


def target_labels(monitor, resources):
    """Returns the labels by which Prometheus tells this release's targets from others."""
    spec = monitor["spec"]
    selector = spec["selector"]["matchLabels"].items()
    (service,) = (
        one for one in resources if one["kind"] == "Service" and selector <= one["metadata"]["labels"].items()
    )
    (endpoint,) = spec["endpoints"]
    assert endpoint["port"] in [port["name"] for port in service["spec"]["ports"]]
    assert service["metadata"]["labels"][spec["jobLabel"]] == "kaiwa"
    constants = {rule["targetLabel"]: rule["replacement"] for rule in endpoint["relabelings"] if "replacement" in rule}
    return {"namespace": service["metadata"]["namespace"], **constants}


def with_labels(series, labels):
    name, _, rest = series["series"].partition("{")
    pairs = [f'{key}="{value}"' for key, value in labels.items()] + [rest.removesuffix("}")]
    return series | {"series": f"{name}{{{','.join(filter(None, pairs))}}}"}


def alert_tests(labels):
    """Returns the alert tests, with each series repeated by another release that must not affect the result."""
    tests = yaml.safe_load((ROOT / "ops/prometheus/alerts.test.yml").read_text())
    for test in tests["tests"]:
        releases = [labels, labels | {"helm_release": "other"}]
        test["input_series"] = [with_labels(series, release) for series in test["input_series"] for release in releases]
        for case in test["alert_rule_test"]:
            for alert in case.get("exp_alerts", []):
                alert["exp_labels"] |= labels
    return tests["tests"]


def missing_pod_tests(labels):
    """Returns tests for a release of five pods, next to a healthy release that must not hide the missing ones."""
    page = "docs/operators/kubernetes.md"
    assert "# Missing pods\n" in (ROOT / page).read_text(), "the runbook is missing"

    def alert(cause, summary, runbook=f"{page}#missing-pods", **extra):
        annotations = {"summary": summary, "runbook": runbook}
        return {"exp_labels": labels | extra | {"cause": cause}, "exp_annotations": annotations}

    def expected(pods, found):
        tickets, pages, ticket = [], [], {"severity": "ticket"}
        if found < 5:
            tickets.append(alert("KaiwaPodsMissing", f"Prometheus finds {found} of 5 pods", **ticket))
        if down in pods:
            runbook = "docs/operators/runbooks.md#kaiwanodedown"
            tickets.append(alert("KaiwaNodeDown", "4 is down", runbook, job="kaiwa", instance="4", **ticket))
        if found == 0:
            pages.append(alert("KaiwaAllPodsMissing", "Prometheus finds no pods", severity="page", job="kaiwa"))
        return [
            {"eval_time": "10m", "alertname": "KaiwaRedundancyReduced", "exp_alerts": tickets},
            {"eval_time": "10m", "alertname": "KaiwaUnavailable", "exp_alerts": pages},
        ]

    def targets(pods, release):
        return [
            with_labels({"series": f'{metric}{{job="kaiwa",instance="{index}"}}', "values": pod}, release)
            for index, pod in enumerate(pods)
            for metric in ("up", "kaiwa_ready")
        ]

    up, down, gone, restarting = "1x10", "0x10", "1 stale", "1x8 stale"
    cases = [([up] * 4 + [down], 5), ([restarting] * 5, 5), ([up] * 4, 4), ([gone] * 5, 0), ([], 0)]
    return [
        {
            "interval": "1m",
            "input_series": targets(pods, labels) + targets([up] * 5, labels | {"helm_release": "other"}),
            "alert_rule_test": expected(pods, found),
        }
        for pods, found in cases
    ]


def of_kind(kind, resources):
    (resource,) = (one for one in resources if one["kind"] == kind)
    return resource


@pytest.fixture(scope="module")
def resources():
    enabled = {"enabled": True, "labels": {"release": "prometheus"}}
    return render({"replicas": 5, "serviceMonitor": enabled, "prometheusRule": enabled})


@pytest.mark.parametrize("kind", ["ServiceMonitor", "PrometheusRule"])
def test_resource_is_valid(resources, kind):
    resource = of_kind(kind, resources)
    parsed = getattr(v1, kind).model_validate(resource)
    # The models drop unknown fields, as the API server would.
    assert parsed.model_dump(mode="json", by_alias=True, exclude_unset=True) == resource


def test_alerts_and_causes_can_be_disabled():
    disabled = ["KaiwaNodeDown", "KaiwaPodsMissing", "KaiwaTenantProblem"]
    fewer = str(render({"prometheusRule": {"enabled": True, "disabled": disabled}}))
    assert not any(name in fewer for name in disabled) and "KaiwaNodeNotReady" in fewer


@pytest.mark.parametrize(("tests", "skipped_group"), [(alert_tests, "kaiwa-pods"), (missing_pod_tests, None)])
def test_alerts_are_limited_to_their_release(sandbox, resources, tests, skipped_group):
    labels = target_labels(of_kind("ServiceMonitor", resources), resources)
    # The standard tests define no pods, so the chart's own causes would fire in all of them.
    groups = [one for one in of_kind("PrometheusRule", resources)["spec"]["groups"] if one["name"] != skipped_group]
    (sandbox.folder / "alerts.yml").write_text(yaml.safe_dump({"groups": groups}))
    (sandbox.folder / "tests.yml").write_text(yaml.safe_dump({"rule_files": ["alerts.yml"], "tests": tests(labels)}))
    run("promtool", "test", "rules", sandbox.folder / "tests.yml")
