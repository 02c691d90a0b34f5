"""Tests security and privacy from outside, as a visitor, a customer, a member of staff and another tenant.

    cargo xtask suite security
    python3 chaos-tests/counterparts/security --kaiwa target/debug/kaiwa [TOPIC | CASE ...]

Starts its own nodes and fake external services on free ports. Each case has its own tenants, uses harmless input, and
states the correct behavior in its docstring. `FAIL` means that kaiwa behaves differently. `ERROR` means that the case
could not be set up. Both exit with code 1.
"""

import argparse
import importlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from fixture import CASES, Server
from node import ROOT

TOPICS = ["visitors", "identity", "isolation", "staff", "sign_in", "privacy", "credentials", "integrations"]


def run(case, server):
    """Runs one case, prints the result and returns whether it passed."""
    began = time.monotonic()
    try:
        case(server)
    except Exception as error:
        frame = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.name == case.__name__][0]
        print("FAIL " if isinstance(error, AssertionError) else "ERROR", f"{case.__name__} ({Path(frame.filename).name}:{frame.lineno})")
        print(f"      expected: {case.__doc__}\n      observed: {error!r}", flush=True)
        return False
    print(f"ok    {case.__name__} ({time.monotonic() - began:.1f} s)", flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--list", action="store_true", help="list the cases instead of running them")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"a case, or one of the topics {', '.join(TOPICS)}")
    given = parser.parse_args()
    for topic in TOPICS:
        importlib.import_module(topic)
    if unknown := set(given.names) - {*TOPICS, *(case.__name__ for case in CASES)}:
        parser.error(f"unknown case or topic: {', '.join(sorted(unknown))}")
    selected = [case for case in CASES if not given.names or {case.__module__, case.__name__} & set(given.names)]
    if given.list:
        print(*(f"{case.__module__}  {case.__name__}: {case.__doc__}" for case in selected), sep="\n")
        return 0

    # Unwinding stops the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    folder, failed = Path(tempfile.mkdtemp(prefix="kaiwa-security-")), 0
    with ExitStack() as stack:
        servers = {}
        for case in selected:
            if case.profile not in servers:
                servers[case.profile] = stack.enter_context(Server(given.kaiwa, folder, case.profile).running())
            failed += not run(case, servers[case.profile])
    print(f"{len(selected) - failed} passed, {failed} failed")
    if failed:
        print(f"logs are in {folder}")
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
