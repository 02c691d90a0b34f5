"""Checks that this build reads the data that each earlier release wrote.

Each archive in `released_data/` holds the demo's data directory after a crash, a backup of it, its throwaway encryption
key, and the API's responses at the time. A later build may add fields to a response, but must not change any.

When cutting a minor release, pass `--record` to add its archive.
"""

import json
import shutil
import tarfile
import time
import urllib.parse
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from harness import Demo, HttpError, Node, fake_clock, note, until

ARCHIVES = Path(__file__).with_name("released_data")
SETTINGS = "accounts api-keys calendars keys knowledge/articles policy policy/versions queues skills".split()
# A restore deliberately drops sessions.
FROM_SESSIONS = {"last_sign_in_at_ms"}


def configure(sandbox, key_file):
    node = Node(sandbox, config=f'encryption.keys = [{{ name = "local", key_file = "{key_file}" }}]')
    # The demo's providers are gone, and other programs may have their ports.
    node.configure("egress.allow = []")
    return node


@contextmanager
def serving(node):
    """Runs the node, and ends it with SIGKILL so that the next start must replay its log."""
    node.start(wait=False, KAIWA_LOG__FILTER="error").wait_ready(120)
    yield
    node.kill()


def read(node, path):
    """Reads a path, and waits if it needs the search index and the node is still rebuilding that."""

    def complete():
        try:
            body = node.ask("GET", path)
        except HttpError as error:
            if error.response.status != 503:
                raise
            return None
        return None if isinstance(body, dict) and body.get("incomplete") else [body]

    return until(f"a complete response to {path}", complete, 120)[0]


def stable_paths(node):
    """Returns the API paths whose responses depend only on stored data."""
    tenant = "/v1/admin/tenants/" + node.ask("GET", "/v1/admin/tenants")["tenants"][0]["id"]
    routes = node.ask("GET", "/openapi.json")["paths"]
    kinds = {route.split("/")[6] for route in routes if route.startswith("/v1/admin/tenants/{tenant}/resources/")}
    paths = SETTINGS + [f"resources/{kind}" for kind in sorted(kinds) if "{" not in kind]
    # The demo's history is in the archive, and its latest conversations are still in memory.
    for order in ("asc", "desc"):
        listed = read(node, f"{tenant}/conversations?sort=started&order={order}&limit=15")["conversations"]
        paths += [f"contacts/{urllib.parse.quote(one['customer'], safe='')}/export" for one in listed]
    today = datetime.now(UTC).date()
    paths.append(f"reports/summary?report=overview&time_zone=UTC&from={today - timedelta(7)}&to={today - timedelta(2)}")
    return [f"{tenant}/{path}" for path in paths]


def record(sandbox):
    """Writes the archive of this build's version, and returns its path."""
    demo = Demo(sandbox, "--nodes=1", "--duration=20s", "--customers-per-minute=60")
    assert demo.process.wait() == 0
    (fixture := sandbox.folder / "fixture").mkdir()
    shutil.copy(demo.data / "encryption.key", fixture)
    node = configure(sandbox, fixture / "encryption.key")
    shutil.move(demo.data / "node-1", node.data)
    with serving(node):
        node.run("archive", "seal")
        responses = {path: read(node, path) for path in stable_paths(node)}
        node.run("backup", "create", fixture / "backup")
    shutil.move(node.data, fixture)
    (fixture / "expected.json").write_text(json.dumps({"recorded_at": time.time(), "responses": responses}))
    ARCHIVES.mkdir(exist_ok=True)
    path = ARCHIVES / f"{node.run('--version').split()[1]}.tar.xz"
    # Mode `x` refuses to replace the data of a release.
    with tarfile.open(path, "x:xz") as archive:
        archive.add(fixture, ".")
    note(f"recorded {len(responses)} responses in {path.name}")
    return path


def differences(expected, actual, place):
    """Yields each value of `expected` that `actual` lacks or has changed."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for name in expected.keys() - FROM_SESSIONS:
            yield from differences(expected[name], actual.get(name, "<missing>"), f"{place}.{name}")
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, pair in enumerate(zip(expected, actual, strict=True)):
            yield from differences(*pair, f"{place}[{index}]")
    elif expected != actual:
        yield f"{place}: expected {expected!r:.200}, got {actual!r:.200}"


def by_metric(body):
    """Keys a report's values by metric, so that it can gain columns. Only the prose of a definition may change."""
    if not isinstance(body, dict) or "metrics" not in body:
        return body
    keys = [metric["key"] for metric in body["metrics"]]

    def keyed(value, name=None):
        if name in ("metrics", "totals", "values"):
            value = dict(zip(keys, value, strict=True))
        if isinstance(value, dict):
            return {key: keyed(inner, key) for key, inner in value.items() if key != "definition"}
        return [keyed(inner) for inner in value] if isinstance(value, list) else value

    return keyed(body)


def compare(node):
    """Checks that the recorded responses are unchanged, and that the node accepts writes."""
    expected = json.loads((node.folder / "expected.json").read_text())
    # With the clock set back, retention does not delete the recorded data.
    node.environment |= fake_clock(f"{expected['recorded_at'] + 1 - time.time():+.0f}")
    with serving(node):
        responses = expected["responses"]
        changed = []
        for path, body in responses.items():
            changed += differences(by_metric(body), by_metric(read(node, path)), path)
        assert not changed, "\n".join(changed)
        node.run("archive", "scrub")
        node.load_sample_tenant()
    note(f"{len(responses)} responses are unchanged")


def pytest_generate_tests(metafunc):
    archives = sorted(ARCHIVES.glob("*.tar.xz"))
    releases = [pytest.param(path, id=path.name.removesuffix(".tar.xz")) for path in archives]
    if metafunc.config.getoption("record"):
        releases.append(pytest.param(None, id="this_build"))
    assert releases, f"{ARCHIVES} has no data"
    metafunc.parametrize("archive", releases, indirect=True)


@pytest.fixture(scope="module")
def archive(request, module_sandbox):
    return request.param or record(module_sandbox)


@pytest.fixture
def node(sandbox, archive):
    """A stopped node with the data directory of a release."""
    with tarfile.open(archive) as file:
        file.extractall(sandbox.folder)
    return configure(sandbox, sandbox.folder / "encryption.key")


def test_data_directory(node):
    compare(node)


def test_backup(node):
    shutil.rmtree(node.data)
    node.run("restore", node.folder / "backup", "--config", node.file, node.peer)
    compare(node)
