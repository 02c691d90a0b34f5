#!/usr/bin/env python3
"""Renders the Helm chart, and validates it against the schemas of the oldest supported Kubernetes version."""

import json
import shutil
import tempfile
import tomllib
from pathlib import Path

import kubernetes_validate
import yaml
from common import CHART, ROOT, refused, run

EVERYTHING = {
    "publicUrl": "https://chat.example",
    "replicas": 5,
    "image": {"digest": "sha256:" + "0" * 64},
    "imagePullSecrets": [{"name": "registry"}],
    "config": {"node": {"trusted_proxies": ["10.0.0.0/8"]}, "log_archive": {"url": "s3://backups/new", "hold_bytes": 2**33}},
    "extraEnv": [{"name": "TZ", "value": "UTC"}],
    "extraEnvFrom": [{"secretRef": {"name": "settings"}}],
    "keys": {"existingSecret": "keys"},
    "ca": {"existingSecret": "ca"},
    "persistence": {"storageClass": "ssd"},
    "antiAffinity": "preferred",
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"operator": "Exists"}],
    "podLabels": {"team": "support"},
    "podAnnotations": {"team": "support"},
    "service": {"annotations": {"team": "support"}},
    "ingress": {"enabled": True, "className": "traefik", "tlsSecretName": "chat", "annotations": {"team": "support"}},
    "networkPolicy": {"apiFrom": [{"namespaceSelector": {}}]},
    "backup": {"enabled": True, "location": "s3://backups/new", "existingSecret": "bucket"},
    "restore": {"location": "s3://backups/old"},
}
INVALID = [
    ("'replicaCount' not allowed", {"replicaCount": 3}),
    ("trusted_proxies", {"ingress": {"enabled": True}}),
    ("backup.existingClaim", {"backup": {"enabled": True, "location": "/tmp/backups"}}),
    ("must differ", EVERYTHING | {"restore": {"location": "s3://backups/new/"}}),
    ("must differ", EVERYTHING | {"backup": {"enabled": True, "location": "s3://backups//old/"}}),
    ("keys.existingSecret", {"restore": {"location": "s3://backups/old"}}),
    *((f"{name}_listen is set by the chart", {"config": {"node": {f"{name}_listen": "0.0.0.0:1"}}}) for name in ("cluster", "api", "admin")),
    *(("needs a DNS name", EVERYTHING | {"publicUrl": f"http://{host}"}) for host in ("10.0.0.5", "[fd00::5]:8000", "my_chat.example")),
    *(("podLabels must not", {"podLabels": {f"app.kubernetes.io/{key}": "other"}}) for key in ("name", "instance", "component")),
]


def render(values, release="chat", namespace="support", chart=CHART):
    text = run("helm", "template", release, chart, f"--namespace={namespace}", "--kube-version=1.31.0", "--values=-", input=json.dumps(values))
    return list(filter(None, yaml.safe_load_all(text)))


def check_names():
    values = EVERYTHING | {"keys": {}, "ca": {}, "restore": {}, "serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}}
    assert {one["metadata"]["namespace"] for one in render(values, namespace="2024")} == {"2024"}
    for release in ("24x7", "chat.prod"):
        with refused("not a valid Service name"):
            render({}, release)
        resources = render({"fullnameOverride": "chat"}, release)
        assert {one["metadata"]["name"] for one in resources if one["kind"] == "Service"} == {"chat", "chat-nodes"}
    (ingress,) = (one["spec"] for one in render(EVERYTHING | {"publicUrl": "https://Chat.Example.com:8443"}) if one["kind"] == "Ingress")
    assert ingress["tls"][0]["hosts"] == [ingress["rules"][0]["host"]] == ["chat.example.com"]


def check_subchart(version):
    dependency = {"name": "kaiwa", "version": version, "condition": "kaiwa.enabled"}
    values = EVERYTHING | {"prometheusRule": {"enabled": True}}
    with tempfile.TemporaryDirectory() as parent:
        shutil.copytree(CHART, Path(parent, "charts/kaiwa"))
        Path(parent, "Chart.yaml").write_text(yaml.safe_dump({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}))
        assert render({"global": {"team": "support"}, "kaiwa": values | {"enabled": True}}, chart=parent) == render(values)
        assert not render({"kaiwa": {"enabled": False}}, chart=parent)


def main():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version, "Chart.yaml has another version than Cargo.toml"
    assert f"kaiwa:{version}}}" in (ROOT / "ops/compose/compose.yaml").read_text(), "compose.yaml has another version than Cargo.toml"
    run("helm", "lint", "--strict", CHART)
    everything = render(EVERYTHING)
    assert everything == render(EVERYTHING), "with existing secrets, rendering must be deterministic"
    resources = everything + [resource for resource in render({}) if resource not in everything]
    for resource in resources:
        kubernetes_validate.validate(resource, "1.31", strict=True)
    for reason, values in INVALID:
        with refused(reason):
            render(values)
    check_names()
    check_subchart(version)
    print(f"{len(resources)} resources are valid, and {len(INVALID)} invalid configurations are refused")


if __name__ == "__main__":
    main()
