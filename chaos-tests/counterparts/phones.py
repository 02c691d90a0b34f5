"""Voice test fixtures on loopback: Kamailio, rtpengine, the bridge, softphones and SIPp.

Kamailio uses the configuration in `ops/telephone`. Each participant and announcement plays a distinct tone, so the
audio that a phone receives can be decoded into a set of names.
"""

import array
import base64
import email
import hashlib
import http.server
import io
import json
import math
import os
import random
import re
import secrets
import shutil
import signal
import socket
import subprocess
import threading
import time
import urllib.request
import wave
from contextlib import ExitStack, suppress

from cluster import until
from node import ROOT, wait_for

RATE = 8000
SOUNDS = {"music": 300, "position-1": 1500, "position-2": 1700, "callback-offer": 1900, "callback-confirmed": 2100, "closed": 2300, "recorded": 2500}
TONES = {**SOUNDS, "hana": 440, "ken": 560, "mia": 700, "noa": 860, "sue": 1020, "desk": 1200}
SECRET = "the secret of the line"
# The address of Kamailio and rtpengine. It differs from the bridge's address, as in a real deployment.
EDGE = "127.0.0.2"
WINDOW = RATE // 10
# Below the ephemeral range, because the bridge could otherwise take the port of a process that is restarting.
BLOCKS = iter(random.sample(range(10000, 20000, 20), 500))


def free_port(count=4):
    """Returns the first of `count` consecutive ports that are free for both UDP and TCP."""
    for first in BLOCKS:
        with suppress(OSError), ExitStack() as held:
            for port in range(first, first + count):
                for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                    held.enter_context(socket.socket(type=kind)).bind(("127.0.0.1", port))
            return first
    raise RuntimeError("no free ports")


def hum(path, name, tenths):
    tenth = array.array("h", (int(6000 * math.sin(2 * math.pi * TONES[name] * at / RATE)) for at in range(WINDOW)))
    with wave.open(str(path), "wb") as file:
        file.setparams((1, 2, RATE, 0, "NONE", ""))
        file.writeframes(tenth.tobytes() * tenths)


HANN = [1 - math.cos(2 * math.pi * at / WINDOW) for at in range(WINDOW)]


def tones(sound):
    """Yields the set of names that are audible in each 100 ms of 16-bit PCM audio, using the Goertzel algorithm."""
    for start in range(0, len(sound) - 2 * WINDOW + 1, 2 * WINDOW):
        samples = [sample * weight for sample, weight in zip(array.array("h", sound[start : start + 2 * WINDOW]), HANN)]
        levels = {}
        for name, hertz in TONES.items():
            factor, last, before = 2 * math.cos(2 * math.pi * hertz / RATE), 0, 0
            for sample in samples:
                last, before = sample + factor * last - before, last
            levels[name] = math.sqrt(abs(last * last + before * before - factor * last * before)) * 2 / WINDOW
        yield {name for name, level in levels.items() if level > max(100, max(levels.values()) / 3)}


def voices_in(wav):
    """Returns the names that are audible for at least 300 ms in a row in the WAV data."""
    with wave.open(io.BytesIO(wav)) as file:
        heard = list(tones(file.readframes(file.getnframes())))
    return set().union(*(one & two & three for one, two, three in zip(heard, heard[1:], heard[2:])))


def beside(work):
    threading.Thread(target=work, daemon=True).start()


class Softphone:
    """A baresip phone. An agent's phone registers with Kamailio. A phone with a `number` acts as the carrier."""

    def __init__(self, edge, name, number=None, codec="PCMU", port=None):
        self.edge, self.name, self.folder = edge, name, edge.folder / name
        self.state, self.peer, self.rings = "idle", None, 0
        self.folder.mkdir(exist_ok=True)
        hum(self.folder / "voice.wav", name, 6000)
        control = free_port()
        (self.folder / "config").write_text(f"""sip_listen 127.0.0.1:{port or free_port()}
net_interface 127.0.0.1
module_path /usr/lib/baresip/modules
audio_player aubridge,out
audio_alert aubridge,alert
audio_source aufile,{self.folder}/voice.wav
audio_path {self.folder}
rtp_ports 30000-31000
snd_path {self.folder}
module g711.so
module aufile.so
module aubridge.so
module sndfile.so
module_app account.so
module_app menu.so
module_app ctrl_tcp.so
ctrl_tcp_listen 127.0.0.1:{control}
""")
        login = "regint=0" if number else f"regint=60;auth_pass={name}-password"
        (self.folder / "accounts").write_text(f"<sip:{number or name}@{edge.address}>;{login};audio_codecs={codec}\n")
        edge.spawn(name, "baresip", "-f", self.folder)

        def connected():
            with suppress(OSError):
                return socket.create_connection(("127.0.0.1", control))

        self.control = until(f"{name}'s phone is running", connected)
        beside(self.follow)
        if not number:
            until(f"{name}'s phone is registered", lambda: "200 OK" in (edge.folder / f"{name}.log").read_text())

    def follow(self):
        states = {"CALL_INCOMING": "ringing", "CALL_ESTABLISHED": "connected", "CALL_CLOSED": "idle"}
        told, length, calls = self.control.makefile("rb"), b"", {}
        with suppress(OSError):
            while byte := told.read(1):
                if byte != b":":
                    length += byte
                    continue
                event, length = json.loads(told.read(int(length) + 1)[:-1]), b""
                if event.get("type") in states:
                    self.rings += event["type"] == "CALL_INCOMING"
                    calls[event["id"]], self.peer = states[event["type"]], event.get("peeruri")
                    self.state = next((state for state in reversed(calls.values()) if state != "idle"), "idle")

    def press(self, command, params=""):
        message = json.dumps({"command": command, "params": params})
        self.control.sendall(f"{len(message)}:{message},".encode())

    def becomes(self, state):
        until(f"{self.name}'s phone is {state}", lambda: self.state == state)

    def dials(self, number):
        self.becomes("idle")
        for old in self.folder.glob("dump-*"):
            old.unlink()
        self.press("dial", f"sip:{number}@{self.edge.address}")
        until(f"{self.name} receives audio", self.sound)

    def picks_up(self):
        self.becomes("ringing")
        for old in self.folder.glob("dump-*"):
            old.unlink()
        tried = set()

        def is_connected():
            # The offer may be withdrawn and repeated at this moment, so answer each ring once.
            if self.state == "ringing" and self.rings not in tried:
                tried.add(self.rings)
                self.press("accept")
            return self.state == "connected"

        until(f"{self.name} has picked up", is_connected)

    def hangs_up(self):
        self.press("hangup")
        self.becomes("idle")

    def sound(self):
        """Returns the audio received in the latest call, as 16-bit PCM."""
        return b"".join(file.read_bytes()[44:] for file in sorted(self.folder.glob("dump-*-dec.wav")))

    def hears(self, *names, since=None):
        """Waits until exactly `names` are audible for 300 ms in a row.

        Listens from the byte offset `since` in the received audio, or from now on if it is `None`.
        """
        at, heard = len(self.sound()) if since is None else since, []

        def listens():
            heard.extend(tones(self.sound()[at + 2 * WINDOW * len(heard) :]))
            return any(heard[start : start + 3] == [set(names)] * 3 for start in range(len(heard)))

        try:
            until(f"{self.name} hears {names}", listens)
        except RuntimeError as error:
            raise RuntimeError(f"{error}; last heard {heard[-10:]}; the phone is {self.state}") from None


class Gaps:
    """A context manager that measures the longest audio gap or silence on the phones, and asserts that no call drops.
    """

    def __init__(self, *phones):
        self.phones, self.longest, self.over = phones, 0, False

    def __enter__(self):
        self.begins = [len(phone.sound()) for phone in self.phones]
        beside(self.watch)
        return self

    def watch(self):
        seen = {max(phone.folder.glob("dump-*-dec.wav")): (0, time.monotonic()) for phone in self.phones}
        while not self.over:
            for file, (size, at) in seen.items():
                self.longest = max(self.longest, time.monotonic() - at)
                if file.stat().st_size != size:
                    seen[file] = file.stat().st_size, time.monotonic()
            time.sleep(0.01)

    def __exit__(self, *_):
        self.over = True
        for phone, begin in zip(self.phones, self.begins):
            assert phone.state == "connected", f"{phone.name}'s call was dropped"
            for silence in re.findall(rb"(?:\0\0|\x08\0){160,}", phone.sound()[begin:]):  # decoded silence in PCMU and PCMA
                self.longest = max(self.longest, len(silence) / 2 / RATE)

    def __str__(self):
        return f"longest audio gap {self.longest * 1000:.0f} ms"


class BarePhone:
    """A minimal SIP client for requests and responses that a softphone cannot be made to send."""

    def __init__(self, edge, name, host="127.0.0.1", port=None):
        self.edge, self.name, self.port = edge, name, port or free_port()
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((host, self.port))
        self.socket.connect((EDGE, edge.sip))
        self.socket.settimeout(30)

    def asks(self, method, more="", tag=""):
        me, here, new = f"<sip:{self.name}@{self.edge.address}>", f"127.0.0.1:{self.port}", secrets.token_hex(8)
        self.socket.send((
            f"{method} sip:{self.edge.address} SIP/2.0\r\nVia: SIP/2.0/UDP {here};branch=z9hG4bK{new}\r\nFrom: {me};tag=1\r\nTo: {me}{tag}\r\nCall-ID: {new}\r\n"
            f"CSeq: 1 {method}\r\nContact: <sip:{self.name}@{here}>\r\nMax-Forwards: 9\r\n{more}Content-Length: 0\r\n\r\n"
        ).encode())
        return self.socket.recv(9000).decode()

    def registers(self, password=None):
        """Registers with digest authentication and returns the SIP status code."""
        def md5(*parts):
            return hashlib.md5(":".join(parts).encode()).hexdigest()

        nonce, uri = re.search('nonce="(.*?)"', self.asks("REGISTER"))[1], f"sip:{self.edge.address}"
        proof = md5(md5(self.name, EDGE, password or f"{self.name}-password"), nonce, "00000001", "c", "auth", md5("REGISTER", uri))
        said = f'username="{self.name}", realm="{EDGE}", nonce="{nonce}", uri="{uri}", qop=auth, nc=00000001, cnonce="c", response="{proof}"'
        return int(self.asks("REGISTER", f"Authorization: Digest {said}\r\n")[8:11])

    def rings(self):
        self.invite = self.socket.recv(9000).decode()
        self.replies(180)

    def replies(self, status):
        kept = [line + ";tag=1" * line.startswith("To:") for line in self.invite.split("\r\n") if re.match("(Via|From|To|Call-ID|CSeq):", line)]
        self.socket.send("\r\n".join([f"SIP/2.0 {status} So", *kept, "Content-Length: 0", "", ""]).encode())


def keep_connected(cluster, token):
    """Keeps a WebSocket open and reconnects it forever, like an open agent workspace."""
    def frame(**said):
        text = json.dumps({"v": 1, **said}).encode()
        return bytes([0x81, 0x80 | len(text), 0, 0, 0, 0]) + text

    while True:
        with suppress(OSError), socket.create_connection(("127.0.0.1", cluster.balancer.port)) as desk:
            desk.sendall((
                "GET /v1/ws HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                f"Sec-WebSocket-Key: {base64.b64encode(secrets.token_bytes(16)).decode()}\r\nSec-WebSocket-Protocol: kaiwa.v1, token.{token}\r\n\r\n"
            ).encode())
            desk.recv(4096)
            desk.sendall(frame(type="hello", instance=7))
            desk.settimeout(2)
            while True:
                try:
                    if not desk.recv(1 << 20):
                        break
                except TimeoutError:
                    desk.sendall(frame(type="ping"))
        time.sleep(0.1)


class Transcriber(http.server.BaseHTTPRequestHandler):
    """A mock transcription API that names the speakers in a recording. The first request fails with 503."""

    asked = 0

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        Transcriber.asked += 1
        if Transcriber.asked == 1 or self.path != "/v1/audio/transcriptions":
            return self.send_error(503)
        form = email.message_from_bytes(f"Content-Type: {self.headers['Content-Type']}\r\n\r\n".encode() + body)
        fields = {part.get_param("name", header="content-disposition"): part.get_payload(decode=True) for part in form.get_payload()}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"text": f"{fields['model'].decode()}: {' '.join(sorted(voices_in(fields['file'])))}"}).encode())

    def log_message(self, *_):
        pass


class Edge:
    """Manages the telephony processes and the mock transcription server."""

    phones = ()

    def __init__(self, folder):
        self.folder, self.processes = folder, {}
        self.sip, self.ng, self.bridge_sip, self.bridge_http, self.carrier, self.turn = (free_port() for _ in range(6))
        self.address = f"{EDGE}:{self.sip}"
        self.model = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Transcriber)
        beside(self.model.serve_forever)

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

    def start(self, cluster):
        self.cluster = cluster
        shipped = ROOT / "ops/telephone"
        shutil.copy(shipped / "kamailio.cfg", self.folder)
        ours = {"192.0.2.10:5060": self.address, "198.51.100.0/24": "127.0.0.1/32", "198.51.100.1:5060": f"127.0.0.1:{self.carrier}", "5070": self.bridge_sip, "2223": self.ng, "# define": "#!define"}
        (self.folder / "site.cfg").write_text(re.sub("|".join(ours), lambda found: str(ours[found[0]]), (shipped / "site.cfg").read_text()))
        (self.folder / "phones.cfg").write_text("".join(f'$sht(passwords=>{name}) = "{name}-password";\n' for name in self.phones))
        (self.folder / "sounds").mkdir()
        for name in SOUNDS:
            hum(self.folder / f"sounds/{name}.wav", name, 20 if name in ("closed", "recorded") else 8)  # a phone may miss the start of a call
        self.spawn("rtpengine", "rtpengine", "--config-file=none", "--table=-1", f"--interface={EDGE}", f"--listen-ng=127.0.0.1:{self.ng}",
                   "--foreground", "--log-stderr", "--log-level=4", "--port-min=20000", "--port-max=29999", "--delete-delay=0")
        until("rtpengine is up", lambda: self.rtpengine("ping"))
        self.start_kamailio()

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

    def start_bridge(self, first):
        """Starts the bridge, with the node whose ID is `first` at the head of its node list."""
        nodes = sorted(self.cluster.nodes, key=lambda node: node.number != first)
        self.spawn("bridge", nodes[0].kaiwa.resolve(), "bridge", *(f"--node=http://127.0.0.1:{node.api}" for node in nodes), f"--tenant={self.cluster.tenant}",
                   "--voice-line=main", "--sounds=sounds", f"--kamailio={self.address}", f"--rtpengine=127.0.0.1:{self.ng}", f"--sip-port={self.bridge_sip}",
                   f"--listen=127.0.0.1:{self.bridge_http}", "--callbacks-max=1", env={**os.environ, "KAIWA_VOICE_LINE_SECRET": SECRET})
        self.calls()

    def calls(self):
        return json.loads(wait_for(f"http://127.0.0.1:{self.bridge_http}/livez"))["calls"]

    def metric(self, name):
        return int(re.search(rf"^kaiwa_bridge_{name} (\d+)", urllib.request.urlopen(f"http://127.0.0.1:{self.bridge_http}/metrics").read().decode(), re.M)[1])

    def sipp(self, scenario, port, *more):
        file = ROOT / f"chaos-tests/counterparts/sipp/{scenario}.xml"
        return self.spawn(f"sipp-{scenario}", "sipp", "-sf", file, "-i", "127.0.0.1", "-bind_local", "-p", port, "-ci", "127.0.0.1", "-cp", free_port(),
                          "-mi", "127.0.0.1", "-mp", free_port(), "-rtp_echo", "-nostdin", "-default_behaviors", "all,-abortunexp", *more)

    def stop(self):
        for name in list(self.processes):
            self.kill(name)
