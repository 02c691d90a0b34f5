import os
from pathlib import Path

import pytest

from harness import Sandbox
from harness.plugin import ISOLATED
from release import hosts
from release.distribution import Artifacts

# These pass the results of `pytest_collection_finish` to the isolated run.
BASE, CGROUP = "KAIWA_TEST_DEBIAN_BASE", "KAIWA_TEST_CGROUP"


def pytest_addoption(parser):
    group = parser.getgroup("kaiwa")
    group.addoption(
        "--artifacts",
        type=Path,
        metavar="DIR",
        default=os.environ.get("KAIWA_TEST_ARTIFACTS"),
        help="the output of `cargo xtask dist` (default: $KAIWA_TEST_ARTIFACTS)",
    )
    group.addoption("--base", type=Path, metavar="DIR", help="keep the hosts' Debian installation here, and reuse it")


def pytest_collection_finish(session):
    """Installs Debian for the hosts while the network is reachable. Removes their cgroups after the isolated run."""
    config = session.config
    is_needed = any("boot_host" in item.fixturenames for item in session.items)
    if not is_needed or ISOLATED in os.environ or config.option.collectonly:
        return
    sandbox = Sandbox()
    config.add_cleanup(sandbox.close)
    base = (config.getoption("base") or sandbox.folder / "base").resolve()
    if not base.exists():
        hosts.build_base(base)
    sandbox.callback(hosts.remove_cgroups, sandbox.folder.name)
    os.environ |= {BASE: str(base), CGROUP: sandbox.folder.name}


@pytest.fixture(scope="session")
def artifacts(pytestconfig):
    directory = pytestconfig.getoption("artifacts")
    assert directory, "pass the output of `cargo xtask dist` as --artifacts=DIR"
    return Artifacts(directory)


@pytest.fixture
def boot_host(sandbox):
    """A function that boots the `Host` with a given number, for tests that are marked `isolated`."""
    hosts.create_network()
    return lambda number: hosts.Host(sandbox, number, os.environ[BASE], os.environ[CGROUP])
