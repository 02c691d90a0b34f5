"""Runs the services of ops/compose/compose.yaml, as `docker compose config` resolves them.

The steps follow docs/operators/compose.md.
"""

import json
import re
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from deploy.containers import IMAGE_USER, Container, Mount
from deploy.probes import CLUSTER_SETTINGS, POLL_S, Chat, cluster_status, refused, wait_for_voters
from harness import ROOT, CommandError, note, run, until

pytestmark = pytest.mark.isolated

NODES = ["kaiwa-1", "kaiwa-2", "kaiwa-3"]


class Project:
    def __init__(self, engine):
        self.engine, self.containers, self.processes = engine, {}, {}
        engine.install(shutil.which("caddy"), "caddy")
        self.file = Path(shutil.copy(ROOT / "ops/compose/compose.yaml", engine.folder))

    def configure(self, **variables):
        with open(self.file.with_name(".env"), "a") as file:
            file.writelines(f"{name}={value}\n" for name, value in variables.items())
        rendered = run("docker-compose", "--file", self.file, "--profile=restore", "config", "--format=json")
        self.model = json.loads(rendered.replace("$$", "$"))

    def create_keys(self):
        """Writes `.env` with the command in the Compose file, and returns the command."""
        command = re.search(r"\(umask .*", self.file.read_text())[0]
        run("sh", "-c", command, cwd=self.file.parent)
        self.configure()
        return command

    def mounts(self, name, service):
        volume = self.engine.volume
        mounts = [
            Mount(volume(mount["source"]), mount["target"], mount.get("read_only")) for mount in service["volumes"]
        ]
        mounts += [Mount(volume(f"{name}-tmp"), target) for target in service.get("tmpfs", [])]
        for config in service.get("configs", []):
            target, directory = Path(config["target"]), volume(config["source"])
            (directory / target.name).write_text(self.model["configs"][config["source"]]["content"])
            mounts.append(Mount(directory, str(target.parent)))
        return mounts

    def start(self, name, *arguments):
        service = self.model["services"][name]
        for dependency, rule in service.get("depends_on", {}).items():
            if rule["condition"] == "service_healthy":
                self.wait_until_healthy(dependency)
            else:
                self.wait_for_success(dependency)
        environment = {key: value for key, value in service.get("environment", {}).items() if value is not None}
        if service["image"].startswith("kaiwa:"):
            user, entrypoint = IMAGE_USER, service["entrypoint"] or ["kaiwa"]
            environment |= {f"KAIWA_CLUSTER__{key.upper()}": value for key, value in CLUSTER_SETTINGS.items()}
        else:
            user, entrypoint = 0, []
            environment |= {"XDG_DATA_HOME": "/data", "XDG_CONFIG_HOME": "/data"}
        self.containers[name] = Container(
            self.engine, name, self.engine.connect(name), environment, self.mounts(name, service), user
        )
        self.processes[name] = self.containers[name].start([*entrypoint, *(arguments or service["command"])])

    def wait_for_success(self, name):
        assert self.processes[name].wait(120) == 0, self.containers[name].log.read_text()

    def is_healthy(self, name):
        with suppress(CommandError):
            self.containers[name].exec(*self.model["services"][name]["healthcheck"]["test"][1:])
            return True

    def wait_until_healthy(self, name):
        until(f"{name} is healthy", lambda: self.is_healthy(name), 180, POLL_S)

    def wait_for_log(self, name, text):
        until(f"{name} logs {text!r}", lambda: text in self.containers[name].log.read_text(), 120)

    def up(self):
        """Starts the services that are not running, and returns the cluster's status after the backup has finished."""
        (self.engine.folder / "backup.log").unlink(missing_ok=True)
        for name in ["certificates", *NODES, "proxy", "backup"]:
            if name not in self.processes or not self.processes[name].is_running:
                self.start(name)
        self.wait_for_log("backup", "deleted ")
        return wait_for_voters(self.containers["kaiwa-1"], 3)

    def kill(self, *names):
        for name in names:
            self.processes[name].stop()

    def delete_volumes(self, *names):
        for name in names:
            shutil.rmtree(self.engine.volume(name))


def first_start_forms_a_cluster_and_backs_it_up(project):
    project.status = project.up()
    node = project.containers["kaiwa-1"]
    node.exec("kaiwa", "doctor", "--strict", "--skip=disk,limits")
    assert node.exec("kaiwa", "tenant", "create", "My company").startswith("http://localhost/")
    project.chat = Chat(node, "localhost", lambda: f"http://{project.containers['proxy'].address}")


def proxy_hides_a_failed_node(project):
    project.kill("kaiwa-2")
    for _ in range(10):
        project.chat.send()
    project.chat.verify()
    assert not project.is_healthy("kaiwa-2")


def cluster_survives_a_crash_of_all_nodes(project):
    project.kill("kaiwa-1", "kaiwa-3", "backup")
    assert project.up()["cluster"] == project.status["cluster"]
    project.chat.verify()


def empty_first_node_waits_for_its_peers_and_is_repaired(project):
    project.kill(*NODES, "backup")
    project.delete_volumes("data-1")
    project.containers["kaiwa-1"].log.unlink()
    project.start("kaiwa-1")
    project.wait_for_log("kaiwa-1", "kaiwa-2:9000 is unreachable")
    project.start("kaiwa-2")
    project.start("kaiwa-3")
    project.wait_until_healthy("kaiwa-1")
    status = project.up()
    assert status["cluster"] == project.status["cluster"] and list(status["nodes"]) == ["1", "2", "3"]
    project.chat.verify()


def new_id_replaces_the_lost_node(project):
    project.kill("kaiwa-1", "backup")
    project.delete_volumes("data-1")
    project.configure(NODE_1_ID=4)
    status = project.up()
    assert status["cluster"] == project.status["cluster"] and list(status["nodes"]) == ["2", "3", "4"]
    project.chat.verify()


def interrupted_initialization_resumes(project):
    project.kill(*NODES, "backup")
    project.delete_volumes("data-1", "data-2", "data-3")
    # This setting makes the initialization fail after the other two nodes have stored the cluster's ID.
    project.model["services"]["kaiwa-3"]["environment"]["KAIWA_SITE__NAME"] = "east"
    for name in NODES:
        project.start(name)
    project.wait_for_log("kaiwa-1", "must have a site")
    started = cluster_status(project.containers["kaiwa-2"])["cluster"]
    project.kill("kaiwa-1", "kaiwa-3")
    project.configure(KAIWA_BACKUP_LOCATION="/var/backups/kaiwa/empty")
    assert project.up()["cluster"] == started


def backup_restores(project):
    project.kill(*NODES, "backup")
    project.delete_volumes("data-1", "data-2", "data-3")
    project.start("restore", "/var/backups/kaiwa/cluster-1")
    project.wait_for_success("restore")
    project.configure(KAIWA_BACKUP_LOCATION="/var/backups/kaiwa/cluster-2")
    assert project.up()["cluster"] != project.status["cluster"]
    project.chat.verify()


STEPS = [
    first_start_forms_a_cluster_and_backs_it_up,
    proxy_hides_a_failed_node,
    cluster_survives_a_crash_of_all_nodes,
    empty_first_node_waits_for_its_peers_and_is_repaired,
    new_id_replaces_the_lost_node,
    interrupted_initialization_resumes,
    backup_restores,
]


@pytest.fixture
def project(engine):
    return Project(engine)


def test_keys_are_required(project):
    with refused("create .env"):
        project.configure()
    assert project.create_keys() in (ROOT / "docs/operators/compose.md").read_text()


@pytest.mark.timeout(3600)
def test_life_cycle_of_a_project(project):
    """Each step starts from the cluster that the previous one left."""
    project.create_keys()
    for step in STEPS:
        step(project)
        note(step.__name__)
