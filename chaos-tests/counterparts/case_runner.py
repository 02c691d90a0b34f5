"""The command line of a package of test cases."""

import argparse
import importlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from node import ROOT


def run(case, fixture):
    """Runs one case, prints the result and returns whether it passed."""
    began = time.monotonic()
    try:
        case(fixture)
    except Exception as error:
        frames = traceback.extract_tb(error.__traceback__)
        frame = next((frame for frame in frames if frame.name == case.__name__), frames[-1])
        print("FAIL " if isinstance(error, AssertionError) else "ERROR", f"{case.__name__} ({Path(frame.filename).name}:{frame.lineno})")
        print(f"      expected: {case.__doc__}\n      observed: {error!r}", flush=True)
        return False
    print(f"ok    {case.__name__} ({time.monotonic() - began:.1f} s)", flush=True)
    return True


def main(description, topics, cases, run_cases):
    """Runs the cases that the command line selects, and returns the exit code.

    Importing the modules `topics` fills the list `cases`. `run_cases(selected, kaiwa, folder)` yields whether each passed.
    """
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--list", action="store_true", help="list the cases instead of running them")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"a case, or one of the topics {', '.join(topics)}")
    given = parser.parse_args()
    for topic in topics:
        importlib.import_module(topic)
    if unknown := set(given.names) - {*topics, *(case.__name__ for case in cases)}:
        parser.error(f"unknown case or topic: {', '.join(sorted(unknown))}")
    selected = [case for case in cases if not given.names or {case.__module__, case.__name__} & set(given.names)]
    if given.list:
        print(*(f"{case.__module__}  {case.__name__}: {case.__doc__}" for case in selected), sep="\n")
        return 0

    # Unwinding stops the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    folder = Path(tempfile.mkdtemp(prefix="kaiwa-cases-"))
    failed = list(run_cases(selected, given.kaiwa, folder)).count(False)
    print(f"{len(selected) - failed} passed, {failed} failed")
    if failed:
        print(f"logs are in {folder}")
        return 1
    shutil.rmtree(folder)
    return 0
