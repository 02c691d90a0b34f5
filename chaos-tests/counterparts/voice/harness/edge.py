"""The processes of the voice machine, on loopback. Kamailio uses the configuration in `ops/telephone`."""

import json
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import urllib.request
from contextlib import suppress

from cluster import until
from node import ROOT, wait_for

from .audio import SOUNDS, hum
from .network import EDGE, free_port
from .phones import BarePhone

SECRET = "the secret of the line"


class Edge:
    """Runs Kamailio, rtpengine and the bridge."""

    # The SIP accounts. Each has the password `NAME-password`.
    phones = ()
    # Lines to append to `site.cfg`.
    site = ""
    bridge_options = ()

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.processes = cluster, folder, {}
        self.sip, self.ng, self.bridge_sip, self.bridge_http, self.carrier, self.turn = (free_port() for _ in range(6))
        self.address = f"{EDGE}:{self.sip}"

    def spawn(self, name, *command, **more):
        with open(self.folder / f"{name}.log", "a") as log:
            given = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **more}
            self.processes[name] = subprocess.Popen(list(map(str, command)), cwd=self.folder, process_group=0, **given)
        return self.processes[name]

    def kill(self, name):
        """Kills the named process and its children."""
        process = self.processes.pop(name)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def start(self):
        shipped = ROOT / "ops/telephone"
        shutil.copy(shipped / "kamailio.cfg", self.folder)
        ours = {"192.0.2.10:5060": self.address, "198.51.100.0/24": "127.0.0.1/32", "198.51.100.1:5060": f"127.0.0.1:{self.carrier}", "5070": self.bridge_sip, "2223": self.ng, "# define": "#!define"}
        (self.folder / "site.cfg").write_text(re.sub("|".join(ours), lambda found: str(ours[found[0]]), (shipped / "site.cfg").read_text()) + self.site)
        (self.folder / "phones.cfg").write_text("".join(f'$sht(passwords=>{name}) = "{name}-password";\n' for name in self.phones))
        (self.folder / "sounds").mkdir()
        for name in SOUNDS:
            hum(self.folder / f"sounds/{name}.wav", name, 20 if name in ("closed", "recorded", "voicemail-greeting", "recording-opt-in", "recording-opt-out") else 8)  # a phone may miss the start of a call
        self.start_rtpengine()
        self.start_kamailio()

    def start_rtpengine(self):
        self.spawn("rtpengine", "rtpengine", "--config-file=none", "--table=-1", f"--interface={EDGE}", f"--listen-ng=127.0.0.1:{self.ng}",
                   "--foreground", "--log-stderr", "--log-level=4", "--port-min=20000", "--port-max=29999", "--delete-delay=0")
        until("rtpengine is up", lambda: self.rtpengine("ping"))

    def rtpengine(self, command):
        with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as control:
            control.settimeout(1)
            control.connect(("127.0.0.1", self.ng))
            control.send(f"{secrets.token_hex(8)} {json.dumps({'command': command})}".encode())
            return json.loads(control.recv(65536).split(b" ", 1)[1])

    def start_kamailio(self):
        self.spawn("kamailio", "kamailio", "-DD", "-E", "-f", self.folder / "kamailio.cfg", "-Y", self.folder)
        probe = BarePhone(self, "probe")
        probe.socket.settimeout(1)

        def answers():
            with suppress(OSError):
                return probe.asks("OPTIONS")

        until("Kamailio is up", answers)

    def start_bridge(self, first, index=0, node_count=None):
        """Starts a bridge, with the node whose ID is `first` at the head of its node list.

        The process is named "bridge", or "bridge-1" for `index` 1. It knows only `node_count` nodes if that is set.
        """
        nodes = sorted(self.cluster.nodes, key=lambda node: node.number != first)[:node_count]
        http = f"127.0.0.1:{self.bridge_http + index}"
        self.spawn(f"bridge-{index}" if index else "bridge", nodes[0].kaiwa.resolve(), "bridge", *(f"--node=http://127.0.0.1:{node.api}" for node in nodes),
                   f"--tenant={self.cluster.tenant}", "--voice-line=main", "--sounds=sounds", f"--kamailio={self.address}", f"--rtpengine=127.0.0.1:{self.ng}",
                   f"--sip-port={self.bridge_sip + index}", f"--listen={http}", *[f"--url=http://{http}"] * bool(index), *self.bridge_options,
                   env={**os.environ, "KAIWA_VOICE_LINE_SECRET": SECRET})
        wait_for(f"http://{http}/readyz")

    def call_count(self):
        return json.loads(wait_for(f"http://127.0.0.1:{self.bridge_http}/livez"))["calls"]

    def metric(self, name):
        return int(re.search(rf"^kaiwa_bridge_{name} (\d+)", urllib.request.urlopen(f"http://127.0.0.1:{self.bridge_http}/metrics").read().decode(), re.M)[1])

    def sipp(self, scenario, port, *more):
        file = ROOT / f"chaos-tests/counterparts/voice/sipp/{scenario}.xml"
        return self.spawn(f"sipp-{scenario}", "sipp", "-sf", file, "-i", "127.0.0.1", "-bind_local", "-p", port, "-ci", "127.0.0.1", "-cp", free_port(),
                          "-mi", "127.0.0.1", "-mp", free_port(), "-rtp_echo", "-nostdin", "-default_behaviors", "all,-abortunexp", *more)

    def stop(self):
        for name in list(self.processes):
            self.kill(name)
