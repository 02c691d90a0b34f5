"""A real Kubernetes control plane: etcd, the API server and the workload controllers. It listens on fixed ports."""

import json
import secrets
import ssl
from contextlib import suppress

from deploy.containers import SUBNET
from harness import CommandError, request, run, until

SERVER = "https://127.0.0.1:6443"
NAMESPACE = "support"
CONTROLLERS = "statefulset,job,cronjob,disruption,garbagecollector,serviceaccount,pvc-protection"


class ControlPlane:
    """A running control plane. `monkeypatch` sets the variables that direct `kubectl` and `helm` to it."""

    def __init__(self, sandbox, monkeypatch):
        folder = sandbox.folder
        self.sandbox, self.folder, self.token = sandbox, folder, secrets.token_hex(16)
        key, certificate = folder / "server.key", folder / "server.pem"
        names = ["-subj", "/CN=kubernetes", "-addext", "subjectAltName=IP:127.0.0.1"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, *names)
        self.tls = ssl.create_default_context(cafile=certificate)
        (folder / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        kubeconfig = self.write_kubeconfig(certificate)
        monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
        monkeypatch.setenv("KUBECACHEDIR", str(folder / "cache"))
        self.start(
            "etcd",
            "--data-dir=/run/etcd",
            "--listen-client-urls=http://127.0.0.1:2379",
            "--advertise-client-urls=http://127.0.0.1:2379",
        )
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            # Needs a newer etcd.
            "--feature-gates=WatchList=false",
            f"--advertise-address={SUBNET}.1",
            f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={folder}/tokens.csv",
            f"--service-account-issuer={SERVER}",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
        )
        until("the API server is ready", self.is_ready, 180, interval_s=0.2)
        self.start(
            "kube-controller-manager",
            f"--kubeconfig={kubeconfig}",
            f"--controllers={CONTROLLERS}",
            "--leader-elect=false",
            "--secure-port=0",
        )
        run("kubectl", "create", "namespace", NAMESPACE)
        run("kubectl", "label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")

    def write_kubeconfig(self, certificate):
        path = self.folder / "kubeconfig"
        config = {
            "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority": str(certificate)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
            "current-context": "test",
        }
        path.write_text(json.dumps(config))
        return path

    def start(self, program, *arguments):
        self.sandbox.spawn(program, program, *arguments)

    def is_ready(self):
        with suppress(CommandError):
            return run("kubectl", "get", "--raw=/readyz")

    def call(self, method, path, body=None):
        """Calls the core API within the namespace. Returns `None` if the object does not exist."""
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        url = f"{SERVER}/api/v1/namespaces/{NAMESPACE}/{path}"
        response = request(method, url, self.token, body, {"Content-Type": media_type}, timeout_s=120, tls=self.tls)
        return None if response.status == 404 else response.require().json
