"""Renders the Helm chart, and validates it against the schemas of the oldest supported Kubernetes version."""

import shutil
import tomllib

import kubernetes_validate
import pytest
import yaml

from deploy.chart import CHART, render
from deploy.probes import refused
from harness import ROOT, run

VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
EVERYTHING = {
    "publicUrl": "https://chat.example",
    "replicas": 5,
    "image": {"digest": "sha256:" + "0" * 64},
    "imagePullSecrets": [{"name": "registry"}],
    "config": {
        "node": {"trusted_proxies": ["10.0.0.0/8"]},
        "log_archive": {"url": "s3://backups/new", "hold_bytes": 2**33},
    },
    "extraEnv": [{"name": "TZ", "value": "UTC"}],
    "extraEnvFrom": [{"secretRef": {"name": "settings"}}],
    "keys": {"existingSecret": "keys"},
    "ca": {"existingSecret": "ca"},
    "https": {"existingSecret": "https"},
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
    *(
        (f"{name}_listen is set by the chart", {"config": {"node": {f"{name}_listen": "0.0.0.0:1"}}})
        for name in ("cluster", "api", "admin")
    ),
    *(
        ("needs a DNS name", EVERYTHING | {"publicUrl": f"http://{host}"})
        for host in ("10.0.0.5", "[fd00::5]:8000", "my_chat.example")
    ),
    *(
        ("podLabels must not", {"podLabels": {f"app.kubernetes.io/{key}": "other"}})
        for key in ("name", "instance", "component")
    ),
]


def test_deployment_files_have_the_version_of_the_workspace():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == VERSION
    assert f"kaiwa:{VERSION}}}" in (ROOT / "ops/compose/compose.yaml").read_text()


def test_lint():
    run("helm", "lint", "--strict", CHART)


def test_rendering_with_existing_secrets_is_deterministic():
    assert render(EVERYTHING) == render(EVERYTHING)


def test_resources_are_valid():
    everything = render(EVERYTHING)
    for resource in everything + [resource for resource in render({}) if resource not in everything]:
        kubernetes_validate.validate(resource, "1.31", strict=True)


@pytest.mark.parametrize(("reason", "values"), INVALID, ids=[f"{n}: {reason}" for n, (reason, _) in enumerate(INVALID)])
def test_invalid_values_are_refused(reason, values):
    with refused(reason):
        render(values)


def test_restore_receives_extra_arguments():
    restore = EVERYTHING["restore"] | {"extraArgs": ["--undelete=My shop"]}
    (nodes,) = (one for one in render(EVERYTHING | {"restore": restore}) if one["kind"] == "StatefulSet")
    (container,) = (one for one in nodes["spec"]["template"]["spec"]["initContainers"] if one["name"] == "restore")
    script, _name, *arguments = container["args"]
    assert '"$@"' in script and arguments == restore["extraArgs"]


def test_every_client_of_the_admin_port_uses_https():
    resources = {
        one["kind"]: one["spec"] for one in render(EVERYTHING | {"serviceMonitor": {"enabled": True}}) if "spec" in one
    }
    nodes, doctor = resources["StatefulSet"]["template"]["spec"], resources["Pod"]
    backup = resources["CronJob"]["jobTemplate"]["spec"]["template"]["spec"]
    for pod in (nodes, backup, doctor):
        (container,) = pod["containers"]
        variables = {one["name"]: one.get("value") for one in container["env"]}
        (mount,) = (one["mountPath"] for one in container["volumeMounts"] if one["name"] == "https")
        (secret,) = (one["secret"] for one in pod["volumes"] if one["name"] == "https")
        assert variables["KAIWA_ADMIN_CA"] == f"{mount}/ca.crt"
        assert "https://" in str(container) and "http://" not in str(pod)
        assert pod is nodes or [item["key"] for item in secret["items"]] == ["ca.crt"], "only nodes get the key"
    probes = (nodes["containers"][0][f"{name}Probe"] for name in ("startup", "liveness", "readiness"))
    assert {probe["httpGet"]["scheme"] for probe in probes} == {"HTTPS"}
    (endpoint,) = resources["ServiceMonitor"]["endpoints"]
    assert (endpoint["scheme"], endpoint["tlsConfig"]["serverName"]) == (
        "https",
        "chat-kaiwa-1.chat-kaiwa-nodes.support.svc",
    )


def test_numeric_namespace_stays_a_string():
    values = EVERYTHING | {
        "keys": {},
        "ca": {},
        "restore": {},
        "serviceMonitor": {"enabled": True},
        "prometheusRule": {"enabled": True},
    }
    assert {one["metadata"]["namespace"] for one in render(values, namespace="2024")} == {"2024"}


@pytest.mark.parametrize("release", ["24x7", "chat.prod"])
def test_release_that_is_no_service_name_needs_an_override(release):
    with refused("not a valid Service name"):
        render({}, release)
    resources = render({"fullnameOverride": "chat"}, release)
    assert {one["metadata"]["name"] for one in resources if one["kind"] == "Service"} == {"chat", "chat-nodes"}


def test_ingress_host_is_lowercase_and_has_no_port():
    resources = render(EVERYTHING | {"publicUrl": "https://Chat.Example.com:8443"})
    (ingress,) = (one["spec"] for one in resources if one["kind"] == "Ingress")
    assert ingress["tls"][0]["hosts"] == [ingress["rules"][0]["host"]] == ["chat.example.com"]


def test_chart_works_as_a_subchart(sandbox):
    parent, dependency = sandbox.folder, {"name": "kaiwa", "version": VERSION, "condition": "kaiwa.enabled"}
    shutil.copytree(CHART, parent / "charts/kaiwa")
    chart = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
    (parent / "Chart.yaml").write_text(yaml.safe_dump(chart))
    values = EVERYTHING | {"prometheusRule": {"enabled": True}}
    assert render({"global": {"team": "support"}, "kaiwa": values | {"enabled": True}}, chart=parent) == render(values)
    assert not render({"kaiwa": {"enabled": False}}, chart=parent)
