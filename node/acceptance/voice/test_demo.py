"""Tests `kaiwa demo --voice`."""

import os
import pty
import re
import subprocess
from contextlib import suppress
from pathlib import Path

from harness import Demo, request, until


def runs_in(directory):
    """Returns whether any process has `directory` as its working directory."""
    for link in Path("/proc").glob("[0-9]*/cwd"):
        with suppress(OSError):
            if link.readlink() == directory:
                return True
    return False


def test_demo_takes_a_call_and_stops_its_services(sandbox):
    """The printed command calls the shop, the call passes the spoken menu, and nothing outlives the demo."""
    options = ["--voice", "--nodes=1", "--customers-per-minute=0"]
    own = [f"--data={sandbox.folder / 'demo'}", f"--port-base={sandbox.free_port_block()}"]
    missing = subprocess.run([sandbox.kaiwa, "demo", *options, *own], env={"PATH": ""}, capture_output=True, text=True)
    assert missing.returncode and "apt install" in missing.stderr
    demo = Demo(sandbox, *options)
    token = re.search(r"supervisor token +(\S+)", demo.process.output())[1]
    call = re.search(r"second terminal: (\S+)", demo.process.output())[1]

    def queued():
        listed = request("GET", f"{demo.url}/v1/conversations?status=open&limit=200", token)["conversations"]
        return [one for one in listed if one["channel"] == "voice"]

    keyboard, terminal = pty.openpty()
    for descriptor in (keyboard, terminal):
        sandbox.callback(os.close, descriptor)
    sandbox.spawn("phone", call, stdin=terminal)
    [conversation] = until("the call is in a queue", queued, 60)
    attributes = conversation["attributes"]
    assert "Menu" in attributes["staff.ivr_path"] and "staff.ivr_error" not in attributes
    os.write(keyboard, b"b")
    until("the call has ended", lambda: not queued())
    assert runs_in(demo.data / "voice")
    demo.process.kill()
    until("the demo's voice services have stopped", lambda: not runs_in(demo.data / "voice"))
