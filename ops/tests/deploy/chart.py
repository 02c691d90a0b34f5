"""Renders the Helm chart."""

import json

import yaml

from harness import ROOT, run

CHART = ROOT / "ops/helm/kaiwa"


def render(values, release="chat", namespace="support", chart=CHART):
    """Returns the resources of a release, for the oldest supported Kubernetes version."""
    options = [f"--namespace={namespace}", "--kube-version=1.31.0", "--values=-"]
    return list(
        filter(None, yaml.safe_load_all(run("helm", "template", release, chart, *options, input=json.dumps(values))))
    )
