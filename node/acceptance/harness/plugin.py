"""The pytest plugin: options, sandbox fixtures, logs in failure reports, and isolation in namespaces."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.sandbox import Sandbox, default_binary

LOG_TAIL_BYTES = 4000
OPEN_SANDBOXES = pytest.StashKey[list[Sandbox]]()
# Set in the pytest process that runs inside the namespaces.
ISOLATED = "KAIWA_TEST_ISOLATED"


def pytest_addoption(parser):
    group = parser.getgroup("kaiwa")
    group.addoption(
        "--kaiwa",
        type=Path,
        default=default_binary(),
        help="the binary under test (default: $KAIWA_BIN, or the debug build)",
    )
    group.addoption("--seed", type=int, default=1, help="the seed of randomized tests")
    group.addoption("--set", action="append", default=[], metavar="NAME=VALUE", help="override a test's `parameter`")


def pytest_configure(config):
    config.addinivalue_line("markers", "isolated: run in new network, PID and mount namespaces; requires root")
    config.stash[OPEN_SANDBOXES] = []
    # pytest tears fixtures down after a KeyboardInterrupt.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.fixture(scope="session")
def kaiwa(pytestconfig):
    """The path of the binary under test."""
    return pytestconfig.getoption("kaiwa").resolve()


@pytest.fixture(scope="session")
def seed(pytestconfig):
    """The value of `--seed`."""
    return pytestconfig.getoption("seed")


@pytest.fixture(scope="session")
def parameter(pytestconfig):
    """A function `parameter(name, default)` that returns the value of `--set NAME=VALUE`, in the type of `default`."""
    values = dict(pair.split("=", 1) for pair in pytestconfig.getoption("set"))

    def get(name, default=None):
        if name not in values:
            return default
        return values[name] if default is None else type(default)(values[name])

    return get


def sandbox_fixture(scope):
    @pytest.fixture(scope=scope)
    def fixture(pytestconfig, kaiwa):
        """A `Sandbox` that closes at the end of the fixture's scope."""
        with Sandbox(kaiwa) as sandbox:
            pytestconfig.stash[OPEN_SANDBOXES].append(sandbox)
            yield sandbox
            pytestconfig.stash[OPEN_SANDBOXES].remove(sandbox)

    return fixture


sandbox = sandbox_fixture("function")
class_sandbox = sandbox_fixture("class")
module_sandbox = sandbox_fixture("module")
session_sandbox = sandbox_fixture("session")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    """Fails a test that skips itself. After a failure, attaches the logs and keeps the directories."""
    report = yield
    forbid_skip(report)
    if report.failed:
        for sandbox in item.config.stash[OPEN_SANDBOXES]:
            sandbox.keep = True
            for log in sandbox.logs():
                if text := tail(log):
                    report.sections.append((f"end of {log}", text))
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report():
    report = yield
    forbid_skip(report)
    return report


def forbid_skip(report):
    if report.skipped:
        report.outcome = "failed"
        report.longrepr = f"a test must not skip itself; declare its needs in xtask/src/suites.rs: {report.longrepr}"


def tail(path):
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - LOG_TAIL_BYTES))
            return file.read().decode(errors="replace")
    except OSError:
        return ""


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    """Repeats the command in new namespaces if a selected test is `isolated`.

    Mounts, network devices and processes then cannot outlive the run, and fixed ports cannot collide.
    """
    config = session.config
    is_needed = any(item.get_closest_marker("isolated") for item in session.items)
    if not is_needed or ISOLATED in os.environ or config.option.collectonly or session.testsfailed:
        return
    unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    # The shell stays the first process, which reaps orphans.
    setup = ["sh", "-c", 'ip link set lo up && mount -t tmpfs tmpfs /run && "$@"; exit $?', "sh"]
    command = [*unshare, *setup, sys.executable, "-m", "pytest", *config.invocation_params.args]
    code = subprocess.call(command, cwd=config.invocation_params.dir, env=os.environ | {ISOLATED: "1", "no_proxy": "*"})
    # The inner run has printed the summary.
    config.pluginmanager.unregister(name="terminalreporter")
    pytest.exit("the isolated run ended", returncode=code)
