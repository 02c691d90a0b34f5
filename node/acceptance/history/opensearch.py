"""Starts OpenSearch on loopback, and runs a command with its URL in KAIWA_TEST_OPENSEARCH_URL.

PYTHONPATH=node/acceptance python3 -m history.opensearch COMMAND...
"""

import os
import pwd
import shutil
import subprocess
import sys
from pathlib import Path

from harness import Sandbox, wait_for

HOME = "libexec/opensearch"
START_TIMEOUT_S = 300


def main():
    prefixes = (Path(directory).parent for directory in os.get_exec_path())
    prefix = next((prefix for prefix in prefixes if (prefix / HOME).is_dir()), None)
    if prefix is None:
        sys.exit("OpenSearch from conda-forge is not on the PATH")
    with Sandbox() as sandbox:
        return run(sandbox, prefix, sys.argv[1:])


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


def install(prefix, directory):
    """Copies the installation, because OpenSearch writes to its home and another user may not reach the original."""
    home = directory / "opensearch"
    shutil.copytree(prefix / HOME, home)
    # The JVM loads shared libraries from the rest of `lib`.
    shutil.copytree(prefix / "lib", directory / "lib", symlinks=True, copy_function=link_or_copy)
    for name in ("plugins", "extensions", "logs", "data", "tmp"):
        (home / name).mkdir(exist_ok=True)
    return home


def run(sandbox, prefix, command):
    directory = sandbox.folder
    home = install(prefix, directory)
    identity = {}
    # OpenSearch refuses to run as root.
    if os.geteuid() == 0:
        nobody = pwd.getpwnam("nobody")
        identity = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        for path in (directory, home, *home.rglob("*")):
            os.chown(path, nobody.pw_uid, nobody.pw_gid)
    http, transport = sandbox.free_ports(2)
    settings = {
        "discovery.type": "single-node",
        "network.host": "127.0.0.1",
        "http.port": http,
        "transport.port": transport,
        "cluster.routing.allocation.disk.threshold_enabled": "false",
    }
    environment = {
        "PATH": "/usr/bin:/bin",
        "OPENSEARCH_JAVA_HOME": str(directory / "lib/jvm"),
        "OPENSEARCH_JAVA_OPTS": "-Xms512m -Xmx512m",
        "OPENSEARCH_TMPDIR": str(home / "tmp"),
    }
    url = f"http://127.0.0.1:{http}"
    arguments = [home / "bin/opensearch", *(f"-E{name}={value}" for name, value in settings.items())]
    server = sandbox.spawn("opensearch", *arguments, cwd=home, env=environment, **identity)
    status = 1
    try:
        wait_for(f"{url}/_cluster/health?wait_for_status=green", START_TIMEOUT_S, server)
        status = subprocess.run(command, env={**os.environ, "KAIWA_TEST_OPENSEARCH_URL": url}, check=False).returncode
        return status
    finally:
        if status != 0:
            print(server.output()[-4000:])


if __name__ == "__main__":
    sys.exit(main())
