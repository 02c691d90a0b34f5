"""SIP phones for callers and agents."""

import hashlib
import json
import re
import secrets
import socket
import time
from contextlib import suppress

from cluster import until

from .audio import RATE, WINDOW, hum, tones
from .network import EDGE, free_port, in_background


class Softphone:
    """A baresip phone. An agent's phone registers with Kamailio. A phone with a `number` acts as the carrier."""

    def __init__(self, edge, name, number=None, codec="PCMU", port=None, voice=None, config="", account=""):
        """`voice` is a WAV file (8 kHz, mono) to play instead of the tone of `name`. The call ends when the file does.

        `config` and `account` are added to baresip's configuration file and account line.
        """
        self.edge, self.name, self.folder = edge, name, edge.folder / name
        self.number, self.state, self.peer, self.rings = number, "idle", None, 0
        self.keys = ""  # the DTMF keys received
        self.folder.mkdir(exist_ok=True)
        if not voice:
            hum(voice := self.folder / "voice.wav", name, 6000)
        control = free_port()
        (self.folder / "config").write_text(f"""sip_listen 127.0.0.1:{port or free_port()}
net_interface 127.0.0.1
module_path /usr/lib/baresip/modules
audio_player aubridge,out
audio_alert aubridge,alert
audio_source aufile,{voice}
audio_path {self.folder}
rtp_ports 30000-31000
snd_path {self.folder}
module g711.so
module aufile.so
module aubridge.so
module sndfile.so
{config}
module_app account.so
module_app menu.so
module_app ctrl_tcp.so
ctrl_tcp_listen 127.0.0.1:{control}
""")
        login = "regint=0" if number else f"regint=60;auth_pass={name}-password"
        (self.folder / "accounts").write_text(f"<sip:{number or name}@{edge.address}>;{login};audio_codecs={codec}{account}\n")
        edge.spawn(name, "baresip", "-f", self.folder)

        def connected():
            with suppress(OSError):
                return socket.create_connection(("127.0.0.1", control))

        self.control = until(f"{name}'s phone is running", connected)
        in_background(self.follow)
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
                if event.get("type") == "CALL_DTMF_START":
                    self.keys += event["param"]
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
        in_background(self.watch)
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
