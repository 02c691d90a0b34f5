#!/usr/bin/env python3
"""Renders the Helm chart, and validates it against the schemas of the oldest supported Kubernetes version."""

import json
import tomllib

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
INVALID = {
    "'replicaCount' not allowed": {"replicaCount": 3},
    "trusted_proxies": {"ingress": {"enabled": True}},
    "backup.existingClaim": {"backup": {"enabled": True, "location": "/tmp/backups"}},
}


def render(values):
    text = run("helm", "template", "chat", CHART, "--namespace=support", "--kube-version=1.31.0", "--values=-", input=json.dumps(values))
    return list(filter(None, yaml.safe_load_all(text)))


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
    for reason, values in INVALID.items():
        with refused(reason):
            render(values)
    print(f"{len(resources)} resources are valid, and {len(INVALID)} invalid configurations are refused")


if __name__ == "__main__":
    main()
