#!/usr/bin/env python3
"""Tests `kaiwa demo --voice`: the printed command calls the shop, the call passes the menu, and nothing outlives the demo."""

import argparse
import json
import os
import pty
import random
import re
import subprocess
import tempfile
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path

from cluster import until
from node import ROOT


def runs_in(directory):
    """Returns whether any process has `directory` as its working directory."""
    for link in Path("/proc").glob("[0-9]*/cwd"):
        with suppress(OSError):
            if link.readlink() == directory:
                return True
    return False


def check(kaiwa, folder, cleanup):
    base, log = random.randrange(10_000, 19_000), folder / "demo.log"
    command = [kaiwa, "demo", "--voice", "--nodes=1", "--customers-per-minute=0", f"--data={folder}/data", f"--port-base={base}"]
    missing = subprocess.run(command, env={"PATH": ""}, capture_output=True, text=True)
    assert missing.returncode and "apt install" in missing.stderr, missing
    demo = subprocess.Popen(command, stdout=log.open("w"))
    cleanup.callback(demo.kill)
    until("the demo is running", lambda: "Ctrl-C" in log.read_text() or demo.poll() is not None, 180)
    assert demo.poll() is None, log.read_text()
    token, call = (re.search(pattern, log.read_text())[1] for pattern in (r"supervisor token +(\S+)", r"second terminal: (\S+)"))

    def queued():
        request = urllib.request.Request(f"http://127.0.0.1:{base}/v1/conversations?status=open&limit=200", headers={"Authorization": f"Bearer {token}"})
        return [one for one in json.load(urllib.request.urlopen(request))["conversations"] if one["channel"] == "voice"]

    keyboard, terminal = pty.openpty()
    phone = subprocess.Popen([call], stdin=terminal, stdout=(folder / "phone.log").open("w"), stderr=subprocess.STDOUT)
    cleanup.callback(phone.kill)
    [conversation] = until("the call is in a queue", queued, 60)
    assert "Menu" in conversation["attributes"]["staff.ivr_path"] and "staff.ivr_error" not in conversation["attributes"], conversation
    os.write(keyboard, b"b")
    until("the call has ended", lambda: not queued())
    assert runs_in(folder / "data/voice")
    demo.kill()
    until("the demo's voice services have stopped", lambda: not runs_in(folder / "data/voice"))
    print("a call passed the demo's spoken menu, and the voice services stopped with the demo")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name, ExitStack() as stack:
        check(parser.parse_args().kaiwa.resolve(), Path(name).resolve(), stack)
