"""Tests the guarantees of the harness that other tests rely on without noticing. Starts no node."""

import os
import signal
import sys
from pathlib import Path

import pytest

from harness import ROOT, Balancer, FakeServer, Reply, request, until

# Starts a process that has a child, writes both IDs to a file, and then runs the given statement.
SAMPLE = """
import time, pytest, harness

def test_sample(sandbox):
    server = sandbox.spawn("server", "sh", "-c", "sleep 600 & echo started $$ $!; wait")
    open("pids", "w").write(harness.until("the server starts", server.output))
    {}
"""


def start_pytest(sandbox, statement):
    """Runs `SAMPLE` in a pytest of its own. Returns that process and the IDs of the sample's processes."""
    (sandbox.folder / "test_sample.py").write_text(SAMPLE.format(statement))
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "-ocache_dir=cache", "test_sample.py"]
    process = sandbox.spawn("pytest", *command, cwd=sandbox.folder, env=os.environ | {"TMPDIR": str(sandbox.folder)})
    pids = sandbox.folder / "pids"
    return process, until("the sample starts", lambda: pids.exists() and pids.read_text().split()[1:], 60)


def is_alive(pid):
    try:
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL], ids=lambda number: number.name)
def test_processes_end_with_pytest(sandbox, number):
    process, pids = start_pytest(sandbox, "time.sleep(600)")
    assert all(map(is_alive, pids))
    process.send_signal(number)
    assert process.wait(30) != 0
    until("the processes have ended", lambda: not any(map(is_alive, pids)))


@pytest.mark.parametrize("statement", ["assert False", "pytest.skip()"])
def test_failure_or_skip_fails_with_the_logs(sandbox, statement):
    process, pids = start_pytest(sandbox, statement)
    assert process.wait(30) == pytest.ExitCode.TESTS_FAILED
    assert f"started {pids[0]}" in process.output()
    assert list(sandbox.folder.glob("kaiwa-test-*/server.log"))
    until("the processes have ended", lambda: not any(map(is_alive, pids)))


def test_balancer_skips_a_closed_port(sandbox):
    server = FakeServer(sandbox, lambda request: Reply(201, [request.query, request.json]))
    balancer = Balancer(sandbox, [*sandbox.free_ports(1), server.port])
    for _ in range(2):
        response = request("POST", f"http://127.0.0.1:{balancer.port}/?a=b", body={"c": 1})
        assert (response.status, response.json) == (201, [{"a": "b"}, {"c": 1}])


def test_error_in_a_fake_server_is_raised(sandbox):
    server = FakeServer(sandbox, lambda request: request.query["missing"])
    with pytest.raises(ConnectionError):
        request("GET", server.url)
    with pytest.raises(KeyError):
        server.stop()
