"""Stands in for the scheduler and the kubelet: runs the API server's pods, and reports their status.

It does not restart containers or enforce resource limits, affinities or network policies.
"""

import base64
import re
import threading
import time
import traceback
from datetime import UTC, datetime

from deploy.containers import Container, Mount
from deploy.control_plane import NAMESPACE
from harness import responds, until


def expand(text, environment):
    """Substitutes `$(NAME)` and `$$`, as Kubernetes does in commands and variables."""
    return re.sub(
        r"\$\$|\$\(([^)]*)\)", lambda match: "$" if match[0] == "$$" else environment.get(match[1], match[0]), text
    )


class Pod:
    def __init__(self, kubelet, manifest):
        self.name = manifest["metadata"]["name"]
        self.api, self.engine, self.kubelet = kubelet.api, kubelet.engine, kubelet
        self.metadata, self.spec = manifest["metadata"], manifest["spec"]
        self.deleted, self.ready = threading.Event(), False

    def secret(self, name):
        return {
            key: base64.b64decode(value).decode()
            for key, value in self.api.call("GET", f"secrets/{name}")["data"].items()
        }

    def environment(self, spec):
        variables = {}
        for source in spec.get("envFrom", []):
            if "secretRef" in source:
                variables |= self.secret(source["secretRef"]["name"])
            else:
                variables |= self.api.call("GET", f"configmaps/{source['configMapRef']['name']}")["data"]
        for variable in spec.get("env", []):
            match variable.get("valueFrom"):
                case None:
                    value = expand(variable.get("value", ""), variables)
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self.secret(name)[key]
                case {"fieldRef": {"fieldPath": "metadata.name"}}:
                    value = self.name
                case other:
                    raise NotImplementedError(other)
            variables[variable["name"]] = value
        return variables

    def volume(self, spec):
        name = f"{self.metadata['uid']}-{spec['name']}"
        if claim := spec.get("persistentVolumeClaim"):
            name = self.api.call("GET", f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
        path = self.engine.volume(name, owner=0, group=self.spec["securityContext"]["fsGroup"], mode=0o2775)
        if secret := spec.get("secret"):
            for key, value in self.secret(secret["secretName"]).items():
                (path / key).write_text(value)
                (path / key).chmod(secret["defaultMode"])
        return path

    def host_name(self):
        """Returns the name under which cluster DNS would publish the pod before it is ready."""
        if subdomain := self.spec.get("subdomain"):
            service = self.api.call("GET", f"services/{subdomain}")["spec"]
            assert (
                service["clusterIP"] == "None"
                and service["publishNotReadyAddresses"]
                and self.matches(service["selector"])
            )
            return f"{self.spec['hostname']}.{subdomain}.{NAMESPACE}.svc"
        return self.name

    def matches(self, selector):
        return selector.items() <= self.metadata["labels"].items()

    def url(self, port_name):
        (port,) = (port["containerPort"] for port in self.spec["containers"][0]["ports"] if port["name"] == port_name)
        return f"http://{self.address}:{port}"

    def passes(self, probe):
        return responds(self.url(probe["httpGet"]["port"]) + probe["httpGet"]["path"], probe["timeoutSeconds"])

    def report(self, phase, ready=False):
        self.ready = ready
        condition = {
            "type": "Ready",
            "status": str(ready),
            "lastTransitionTime": datetime.now(UTC).isoformat(timespec="seconds"),
        }
        self.api.call("PATCH", f"pods/{self.name}/status", {"status": {"phase": phase, "conditions": [condition]}})

    def start_container(self, spec):
        mounts = [
            Mount(self.volumes[mount["name"]], mount["mountPath"], mount.get("readOnly"))
            for mount in spec.get("volumeMounts", [])
        ]
        environment = self.environment(spec)
        self.container = Container(
            self.engine, self.name, self.address, environment, mounts, self.spec["securityContext"]["runAsUser"]
        )
        command = spec.get("command", ["kaiwa"]) + spec.get("args", [])
        self.process = self.container.start([expand(word, environment) for word in command])

    def run(self):
        self.api.call(
            "POST", f"pods/{self.name}/binding", {"metadata": {"name": self.name}, "target": {"name": "machine"}}
        )
        self.address = self.engine.connect(self.host_name())
        self.volumes = {volume["name"]: self.volume(volume) for volume in self.spec.get("volumes", [])}
        for spec in self.spec.get("initContainers", []):
            self.start_container(spec)
            assert self.process.wait() == 0, self.container.log.read_text()
        (spec,) = self.spec["containers"]
        self.start_container(spec)
        self.report("Running")
        if self.spec["restartPolicy"] == "Never":
            self.report("Failed" if self.process.wait() else "Succeeded")
            self.deleted.wait()
        else:
            self.probe_until_deleted(spec)
            self.terminate(spec)
        self.api.call("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0})

    def probe_until_deleted(self, spec):
        until(
            f"{self.name} has started",
            lambda: self.passes(spec["startupProbe"]) and self.passes(spec["livenessProbe"]),
            120,
        )
        probe, failures = spec["readinessProbe"], 0
        while not self.deleted.wait(1):
            failures = 0 if self.passes(probe) else failures + 1
            ready = failures == 0 or (self.ready and failures < probe["failureThreshold"])
            if ready != self.ready:
                self.report("Running", ready)

    def terminate(self, spec):
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        self.report("Running")
        ready_peers = len(self.kubelet.ready_pods())
        drained = (
            "lifecycle" in spec and self.container.start(spec["lifecycle"]["preStop"]["exec"]["command"]).wait() == 0
        )
        self.process.terminate()
        code = self.process.wait(deadline - time.monotonic())
        self.kubelet.terminations.append(
            {"pod": self.name, "ready_peers": ready_peers, "drained": drained, "exit_code": code}
        )


class Kubelet:
    """Runs in the background. Call `stop` before the sandbox closes and kills the pods."""

    def __init__(self, api, engine):
        self.api, self.engine = api, engine
        self.pods, self.terminations = {}, []
        self.errors, self.stopped = [], threading.Event()
        self.start_thread(self.run)

    def start_thread(self, function):
        def record_errors():
            try:
                function()
            except Exception as error:
                # A closing sandbox kills the pods and the API server.
                if not self.stopped.is_set():
                    traceback.print_exc()
                    self.errors.append(error)

        threading.Thread(target=record_errors, daemon=True).start()

    def check(self):
        """Raises the first error of a background thread."""
        if self.errors:
            raise self.errors[0]

    def stop(self):
        self.stopped.set()
        self.check()

    def run(self):
        while not self.stopped.wait(0.5):
            for manifest in self.api.call("GET", "pods")["items"]:
                name, uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
                if name not in self.pods or self.pods[name].metadata["uid"] != uid:
                    self.pods[name] = Pod(self, manifest)
                    self.start_thread(self.pods[name].run)
                if "deletionTimestamp" in manifest["metadata"]:
                    self.pods[name].deleted.set()

    def ready_pods(self):
        return [pod for pod in list(self.pods.values()) if pod.ready]
