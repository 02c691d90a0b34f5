"""Installs the Helm chart on a real control plane, runs its pods, and follows docs/operators/kubernetes.md."""

import json
import random

import pytest

from deploy.containers import SUBNET
from deploy.control_plane import ControlPlane
from deploy.kubelet import Kubelet
from deploy.probes import CLUSTER_SETTINGS, Chat, cluster_status, refused, wait_for_voters
from harness import ROOT, note, run, until, wait_for

CHART = ROOT / "ops/helm/kaiwa"
BACKUP = "/var/backups/kaiwa/first"


class Release:
    def __init__(self, api, kubelet):
        self.folder, self.api, self.kubelet = api.folder, api, kubelet
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.api.call("POST", "persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
        self.values = {
            "replicas": 3,
            "publicUrl": "https://chat.example",
            "config": {"cluster": CLUSTER_SETTINGS, "node": {"trusted_proxies": ["10.99.0.0/24", "10.98.0.1"]}},
            "drain": {"delaySeconds": 1, "periodSeconds": 1},
            "ingress": {"enabled": True, "tlsSecretName": "chat"},
            # February 29, so that only the test starts the job.
            "backup": {"enabled": True, "location": BACKUP, "existingClaim": "backups", "schedule": "0 0 29 2 *"},
        }

    def apply(self, *options):
        command = ["helm", "upgrade", "--install", "kaiwa", CHART, "--values=-", "--wait", "--timeout=5m", *options]
        run(*command, input=json.dumps(self.values))
        return self.settle()

    def settle(self):
        """Waits until all pods are ready members, and returns the cluster's status."""
        run("kubectl", "rollout", "status", "statefulset/kaiwa", "--timeout=5m")
        until("all pods are ready", lambda: len(self.kubelet.ready_pods()) == self.values["replicas"], 180)
        return wait_for_voters(self.node(1), self.values["replicas"])

    def uninstall(self):
        run("helm", "uninstall", "kaiwa")
        until(
            "the nodes have stopped",
            lambda: not self.api.call("GET", "pods?labelSelector=app.kubernetes.io/component=node")["items"],
            180,
        )

    def node(self, number):
        return self.kubelet.pods[f"kaiwa-{number}"].container

    def service_url(self):
        service = self.api.call("GET", "services/kaiwa")["spec"]
        pod = random.choice([pod for pod in self.kubelet.ready_pods() if pod.matches(service["selector"])])
        return pod.url(service["ports"][0]["targetPort"])

    def secrets(self):
        return [self.api.call("GET", f"secrets/kaiwa-{name}")["data"] for name in ("keys", "ca")]

    def back_up(self, job):
        run("kubectl", "create", "job", job, "--from=cronjob/kaiwa-backup")
        run("kubectl", "wait", f"job/{job}", "--for=condition=complete", "--timeout=3m")

    def replace_volume(self, number):
        run("kubectl", "delete", f"pvc/data-kaiwa-{number}", f"pod/kaiwa-{number}")
        return self.settle()


def installation_forms_a_cluster(release):
    release.status = release.apply()
    release.first_secrets = release.secrets()
    assert release.node(1).exec("kaiwa", "tenant", "create", "My company").startswith("https://chat.example/")
    release.chat = Chat(release.node(1), "chat.example", release.service_url)
    assert not release.node(1).exec("find", "/etc/kaiwa", "/tmp", "/run", "-name", "ca.key", "-o", "-name", "tls.key")


def backup_job_satisfies_the_doctor(release):
    assert "never been backed up" in release.node(2).exec("kaiwa", "doctor")
    release.back_up("first")
    release.node(2).exec("kaiwa", "doctor", "--strict", "--skip=disk,limits")
    run("helm", "test", "kaiwa")


def upgrade_drains_one_pod_at_a_time(release):
    release.values["config"]["archive"] = {"cache_bytes": 100_000_000}
    with release.chat.chatting():
        assert release.apply()["nodes"] == release.status["nodes"]
    expected = [{"pod": f"kaiwa-{number}", "ready_peers": 2, "drained": True, "exit_code": 0} for number in (3, 2, 1)]
    assert release.kubelet.terminations == expected
    assert release.secrets() == release.first_secrets


def rendering_without_lookup_cannot_replace_the_keys(release):
    with refused("immutable"):
        run(
            "kubectl",
            "apply",
            "--filename=-",
            input=run("helm", "template", "kaiwa", CHART, "--show-only=templates/secrets.yaml"),
        )
    assert release.secrets() == release.first_secrets


def failed_pod_blocks_upgrades_and_evictions_but_not_backups(release):
    release.kubelet.pods["kaiwa-1"].process.kill()
    run("kubectl", "wait", "statefulset/kaiwa", "--for=jsonpath={.status.readyReplicas}=2")
    run("kubectl", "wait", "pdb/kaiwa", "--for=jsonpath={.status.currentHealthy}=2")
    with refused("only 2 of 3 pods are ready"):
        release.apply()
    with refused("disruption budget"):
        release.api.call(
            "POST",
            "pods/kaiwa-2/eviction",
            {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "kaiwa-2"}},
        )
    with refused("kaiwa-doctor"):
        run("helm", "test", "kaiwa")
    release.chat.send()
    release.back_up("degraded")


def first_pod_rejoins_after_losing_its_volume(release):
    with release.chat.chatting():
        status = release.replace_volume(1)
    assert status["cluster"] == release.status["cluster"] and status["node"] != release.status["node"]


def scaling_restarts_no_other_pod(release):
    release.kubelet.terminations.clear()
    release.values["replicas"] = 5
    release.apply()
    release.values["replicas"] = 3
    with refused("remove-node"):
        release.apply()
    for number in (5, 4):
        release.node(1).exec(
            "kaiwa", "cluster", "remove-node", release.node(number).exec("cat", "/var/lib/kaiwa/node-id").strip()
        )
    release.apply("--set=upgradeChecks=false")
    run("kubectl", "delete", "pvc", "data-kaiwa-4", "data-kaiwa-5")
    release.values["replicas"] = 4
    release.apply()
    assert sorted(stop["pod"] for stop in release.kubelet.terminations) == ["kaiwa-4", "kaiwa-5"]
    release.chat.verify()


def reinstallation_keeps_data_and_keys(release):
    release.uninstall()
    assert release.apply()["cluster"] == release.status["cluster"]
    assert release.secrets() == release.first_secrets
    release.chat.send()
    release.chat.verify()


def backup_restores_with_existing_secrets(release):
    release.back_up("last")
    release.uninstall()
    run("kubectl", "delete", "pvc", "--selector=app.kubernetes.io/instance=kaiwa")
    trial = ["helm", "install", "kaiwa", CHART, "--dry-run=server", f"--set=restore.location={BACKUP}"]
    assert release.first_secrets[0]["backup-key"] in run(*trial), (
        "a restore must use the keys that the old release left"
    )
    run("kubectl", "delete", "secret", "kaiwa-keys", "kaiwa-ca")
    with refused("keys.existingSecret"):
        run(*trial)
    release.api.call("POST", "secrets", {"metadata": {"name": "own-keys"}, "data": release.first_secrets[0]})
    key, certificate = release.folder / "ca.key", release.folder / "ca.pem"
    options = ["-newkey", "ed25519", "-nodes", "-subj", "/CN=kaiwa", "-days", "3650"]
    run("openssl", "req", "-x509", *options, "-keyout", key, "-out", certificate)
    run("kubectl", "create", "secret", "tls", "own-ca", f"--cert={certificate}", f"--key={key}")
    release.values["backup"]["location"] = "/var/backups/kaiwa/second"
    release.values |= {
        "replicas": 3,
        "keys": {"existingSecret": "own-keys"},
        "ca": {"existingSecret": "own-ca"},
        "restore": {"location": BACKUP},
        "extraVolumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        "extraVolumeMounts": [{"name": "backups", "mountPath": "/var/backups/kaiwa", "readOnly": True}],
    }
    assert release.apply()["cluster"] != release.status["cluster"]
    release.chat.verify()
    release.back_up("restored")


def leftover_restore_setting_is_harmless(release):
    release.chat.send()
    assert release.replace_volume(1)["cluster"] == cluster_status(release.node(2))["cluster"]
    release.chat.verify()


def start_object_store(release):
    """Starts SeaweedFS with the bucket `backups`, and stores its credentials in the secret `bucket`."""
    endpoint, folder = f"http://{SUBNET}.1:8333", release.folder / "store"
    folder.mkdir()
    identity = {"name": "kaiwa", "credentials": [{"accessKey": "kaiwa", "secretKey": "secret"}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    limits = ["-master.volumeSizeLimitMB=64", "-volume.max=64"]
    release.api.start(
        "weed", "server", f"-dir={folder}", f"-ip={SUBNET}.1", "-s3", f"-s3.config={folder}/s3.json", *limits
    )
    wait_for(f"{endpoint}/status", 120)
    run("weed", "shell", f"-master={SUBNET}.1:9333", input="s3.bucket.create -name backups\n")
    variables = {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "kaiwa",
        "AWS_SECRET_ACCESS_KEY": "secret",
    }
    release.api.call("POST", "secrets", {"metadata": {"name": "bucket"}, "stringData": variables})


def bucket_restores_to_one_pod_that_grows_to_three(release):
    start_object_store(release)
    release.values["backup"] |= {"location": "s3://backups/kaiwa", "existingSecret": "bucket", "existingClaim": ""}
    release.apply()
    release.back_up("bucket")
    release.uninstall()
    run("kubectl", "delete", "pvc", "--selector=app.kubernetes.io/instance=kaiwa")
    release.values["backup"]["enabled"] = False
    release.values |= {
        "replicas": 1,
        "restore": {"location": "s3://backups/kaiwa"},
        "extraVolumes": [],
        "extraVolumeMounts": [],
    }
    restored = release.apply()
    release.values |= {"replicas": 3, "restore": {}}
    assert release.apply()["cluster"] == restored["cluster"]
    release.chat.verify()
    release.uninstall()


STEPS = [
    installation_forms_a_cluster,
    backup_job_satisfies_the_doctor,
    upgrade_drains_one_pod_at_a_time,
    rendering_without_lookup_cannot_replace_the_keys,
    failed_pod_blocks_upgrades_and_evictions_but_not_backups,
    first_pod_rejoins_after_losing_its_volume,
    scaling_restarts_no_other_pod,
    reinstallation_keeps_data_and_keys,
    backup_restores_with_existing_secrets,
    leftover_restore_setting_is_harmless,
    bucket_restores_to_one_pod_that_grows_to_three,
]


@pytest.fixture
def release(sandbox, engine, monkeypatch):
    api = ControlPlane(sandbox, monkeypatch)
    kubelet = Kubelet(api, engine)
    yield Release(api, kubelet)
    kubelet.stop()


@pytest.mark.isolated
@pytest.mark.timeout(2 * 3600)
def test_life_cycle_of_a_release(release):
    """Each step starts from the cluster that the previous one left."""
    for step in STEPS:
        step(release)
        release.kubelet.check()
        note(step.__name__)
