#!/usr/bin/env python3
"""Checks that this build reads the data that each earlier release wrote.

    cargo xtask suite upgrade released_data
    cargo xtask suite upgrade released_data -- --record     # when cutting a minor release

Each archive in `released_data/` holds the demo's data directory after a crash, a backup of it, its throwaway encryption
key, and the API's responses at the time. A later build may add fields to a response, but must not change any.
"""

import argparse
import json
import shutil
import subprocess
import tarfile
import tempfile
import time
import urllib.parse
from contextlib import contextmanager
from datetime import datetime, timedelta, timezone
from pathlib import Path

from cluster import until
from node import ROOT, Node, free_ports, wait_for

FIXTURES = Path(__file__).with_suffix("")
SETTINGS = "accounts api-keys calendars keys knowledge/articles policy policy/versions queues skills".split()
# A restore deliberately drops sessions.
FROM_SESSIONS = {"last_sign_in_at_ms"}


def configure(kaiwa, folder, key_file):
    node = Node(kaiwa, folder, more=f'[encryption]\nkeys = [{{ name = "local", key_file = "{key_file}" }}]\n')
    # The demo's providers are gone, and other programs may have their ports.
    node.file.write_text(node.file.read_text().replace('allow = ["127.0.0.0/8", "::1"]', "allow = []"))
    return node


@contextmanager
def serving(node):
    """Runs the node, and ends it with SIGKILL so that the next start must replay its log."""
    process = subprocess.Popen([node.kaiwa, "serve", "--config", node.file], env={**node.environment, "KAIWA_LOG__FILTER": "error"})
    try:
        wait_for(f"{node.admin}/readyz", 120)
        yield
    finally:
        process.kill()
        process.wait()


def read(node, path):
    """Reads a path, and waits if it needs the search index and the node is still rebuilding that."""
    def complete():
        try:
            body = node.ask("GET", path)
        except RuntimeError as error:
            if ": 503: " not in str(error):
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
    today = datetime.now(timezone.utc).date()
    paths.append(f"reports/summary?report=overview&time_zone=UTC&from={today - timedelta(7)}&to={today - timedelta(2)}")
    return [f"{tenant}/{path}" for path in paths]


def record(kaiwa, folder):
    demo, fixture = folder / "demo", folder / "fixture"
    options = ["--nodes=1", "--duration=20s", "--customers-per-minute=60", f"--port-base={free_ports(1)[0]}"]
    subprocess.run([kaiwa, "demo", "--data", demo, *options], check=True, stdout=subprocess.DEVNULL)
    fixture.mkdir()
    shutil.copy(demo / "encryption.key", fixture)
    shutil.move(demo / "node-1", folder / "data-1")
    node = configure(kaiwa, folder, fixture / "encryption.key")
    with serving(node):
        node.run("archive", "seal")
        responses = {path: read(node, path) for path in stable_paths(node)}
        node.run("backup", "create", fixture / "backup")
    shutil.move(folder / "data-1", fixture)
    (fixture / "expected.json").write_text(json.dumps({"recorded_at": time.time(), "responses": responses}))
    FIXTURES.mkdir(exist_ok=True)
    path = FIXTURES / f"{node.run('--version').split()[1]}.tar.xz"
    # Mode `x` refuses to replace the data of a release.
    with tarfile.open(path, "x:xz") as archive:
        archive.add(fixture, ".")
    print(f"recorded {len(responses)} responses in {path.name}")


def differences(expected, actual, place):
    """Yields each value of `expected` that `actual` lacks or has changed."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for name in expected.keys() - FROM_SESSIONS:
            yield from differences(expected[name], actual.get(name, "<missing>"), f"{place}.{name}")
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, pair in enumerate(zip(expected, actual)):
            yield from differences(*pair, f"{place}[{index}]")
    elif expected != actual:
        yield f"{place}: expected {expected!r:.200}, got {actual!r:.200}"


def clock_at(timestamp):
    """Returns the environment that sets a node's clock back, so that retention does not delete the recorded data."""
    library = subprocess.check_output(["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"], text=True).strip()
    return {"LD_PRELOAD": library, "FAKETIME": f"{timestamp - time.time():+.0f}", "DONT_FAKE_MONOTONIC": "1"}


def compare(node, expected, title):
    node.environment |= clock_at(expected["recorded_at"] + 1)
    with serving(node):
        responses = expected["responses"]
        changed = [line for path, body in responses.items() for line in differences(body, read(node, path), path)]
        assert not changed, f"{title}:\n" + "\n".join(changed)
        node.run("archive", "scrub")
        node.run("tenant", "load", ROOT / "ops/sample-tenant.toml")
    print(f"{title}: {len(responses)} responses are unchanged, and the node accepts writes", flush=True)


def verify(kaiwa, folder, fixture):
    with tarfile.open(fixture) as archive:
        archive.extractall(folder)
    expected = json.loads((folder / "expected.json").read_text())
    compare(configure(kaiwa, folder, folder / "encryption.key"), expected, f"{fixture.name}, data directory")
    shutil.rmtree(folder / "data-1")
    node = configure(kaiwa, folder, folder / "encryption.key")
    node.run("restore", folder / "backup", "--config", node.file, f"--node=1=127.0.0.1:{node.cluster}")
    compare(node, expected, f"{fixture.name}, backup")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--record", action="store_true", help="first add the data of this build's version")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        if arguments.record:
            record(arguments.kaiwa, Path(folder))
        fixtures = sorted(FIXTURES.glob("*.tar.xz"))
        assert fixtures, f"{FIXTURES} has no data"
        for fixture in fixtures:
            verify(arguments.kaiwa, Path(folder) / fixture.name, fixture)


if __name__ == "__main__":
    main()
