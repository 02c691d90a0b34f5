"""Runs the container image under runc."""

import json
import re
import secrets
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness import run
from release.distribution import Api, Shop

# The image listens on fixed ports of all interfaces.
pytestmark = pytest.mark.isolated

API = Api("http://127.0.0.1:8000")


def configure_container(work):
    """Keeps the image's user and command. Adds volumes, a read-only root and this network, and drops capabilities."""
    file = work / "bundle/config.json"
    spec = json.loads(file.read_text())
    spec["root"]["readonly"] = True
    spec["process"] |= {"terminal": False, "capabilities": {}, "rlimits": []}
    spec["process"]["env"] += [
        f"KAIWA_ADMIN_KEY={secrets.token_hex(32)}",
        'KAIWA_AUTH__ADMIN_KEYS=[{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]',
        "KAIWA_NODE__API_ADVERTISE=http://127.0.0.1:8000",
        "KAIWA_NODE__CLUSTER_ADVERTISE=127.0.0.1:7000",
    ]
    spec["linux"]["namespaces"] = [
        namespace for namespace in spec["linux"]["namespaces"] if namespace["type"] != "network"
    ]
    for path in ("/var/lib/kaiwa", "/etc/kaiwa/certs", "/tmp"):
        volume = work / f"volume-{Path(path).name}"
        run("cp", "--archive", f"{work}/bundle/rootfs{path}", volume)
        spec["mounts"].append({"destination": path, "type": "bind", "source": str(volume), "options": ["bind"]})
    run(work / "tarball/bin/kaiwa", "cluster", "certs", "--dir", work / "volume-certs", "--node", "1=127.0.0.1")
    run("chown", "--recursive", "10001", work / "volume-certs")
    file.write_text(json.dumps(spec))


@pytest.fixture(scope="module")
def container(module_sandbox, artifacts):
    """A context manager that runs the image, and yields a function that runs a script in it. The volumes persist."""
    work = module_sandbox.folder
    artifacts.unpack_image(work)
    artifacts.unpack("kaiwa_*_*.tar.gz", work / "tarball")
    configure_container(work)

    @contextmanager
    def running():
        process = module_sandbox.spawn("container", "runc", "run", "--bundle", work / "bundle", work.name)
        try:
            Api("http://127.0.0.1:9000").fetch("GET", "/livez")
            yield lambda script: run("runc", "exec", work.name, "sh", "-ec", script)
        finally:
            process.terminate()
            assert process.wait(60) == 0

    return running


def test_image_keeps_a_conversation_across_a_restart(container):
    with container() as shell:
        assert shell("stat --format=%u /proc/1; cat /proc/1/comm").split() == ["10001", "kaiwa"]
        shell("kaiwa cluster init --node 1=127.0.0.1:7000")
        verify_conversation = Shop(API, shell).converse()
    with container():
        verify_conversation()


def test_sbom_has_the_bundled_npm_packages(container, artifacts):
    with container():
        for path in ("/licenses.txt", "/web/licenses.txt"):
            bundled = set(re.findall(r"^## (\S+) - (\S+)", API.fetch("GET", path).decode(), re.MULTILINE))
            assert bundled and bundled <= artifacts.listed_packages()
            assert path != "/licenses.txt" or "@radix-ui/colors" in dict(bundled), (
                "a package that only CSS imports is missing"
            )
