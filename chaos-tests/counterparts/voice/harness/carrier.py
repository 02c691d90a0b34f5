"""A scripted SIP peer that places and answers calls message by message, as carriers and gateways do."""

import itertools
import math
import re
import secrets
import socket
import struct
import time
from contextlib import contextmanager, suppress
from functools import cache, cached_property

from cluster import until

from .audio import RATE, TONES, WINDOW, tones
from .network import EDGE, in_background
from .phones import BarePhone
from .stack import Stack, agent

CODECS = {0: "PCMU/8000", 8: "PCMA/8000", 9: "G722/8000", 18: "G729/8000", 96: "telephone-event/8000", 101: "telephone-event/8000",
          110: "telephone-event/48000", 111: "opus/48000/2", 112: "EVS/16000"}
KEYS = "0123456789*#ABCD"
NUMBERS = itertools.count(1000)
# The sample for each byte of PCMU and PCMA (ITU-T G.711).
G711 = {
    0: [(((~byte & 15) * 8 + 132 << (~byte >> 4 & 7)) - 132) * (1 if byte & 128 else -1) for byte in range(256)],
    8: [((bits & 15) * 16 + 264 << (bits >> 4 & 7) - 1 if bits & 112 else (bits & 15) * 16 + 8) * (1 if bits & 128 else -1) for bits in (byte ^ 85 for byte in range(256))],
}


@cache
def encode(codec, *frequencies):
    """Returns 100 ms of the given tones in G.711."""
    samples = (sum(5000 * math.sin(2 * math.pi * hertz * at / RATE) for hertz in frequencies) for at in range(WINDOW))
    return bytes(min(range(256), key=lambda byte: abs(G711[codec][byte] - sample)) for sample in samples)


class Message:
    """A received SIP message. `message["To"]` is the first such header, or an empty string."""

    def __init__(self, data, send_back):
        self.head, _, self.body = data.decode(errors="replace").partition("\r\n\r\n")
        first, self.uri = self.head.split()[:2]
        self.status, self.method = (int(self.uri), None) if first == "SIP/2.0" else (None, first)
        self.send_back = send_back

    def all(self, name):
        compact = {"To": "|t", "From": "|f", "Contact": "|m", "Call-ID": "|i", "Via": "|v"}.get(name, "")
        return re.findall(rf"(?im)^(?:{name}{compact}) *: *(.*?)\r?$", self.head)

    def __getitem__(self, name):
        return next(iter(self.all(name)), "")

    def __repr__(self):
        return f"{self.head}\n\n{self.body}"


def content(body, kind="application/sdp"):
    return f"Content-Type: {kind}\r\n" * bool(body) + f"Content-Length: {len(body.encode())}\r\n\r\n{body}"


class Peer:
    """A SIP endpoint on a UDP or TCP port. `tls` is a pair of server and client contexts."""

    def __init__(self, edge, port=0, transport="udp", tls=None):
        self.edge, self.transport, self.tls, self.inbox, self.seen = edge, transport, tls, [], set()
        self.socket = socket.socket(type=socket.SOCK_DGRAM if transport == "udp" else socket.SOCK_STREAM)
        self.socket.bind(("127.0.0.1", port))
        self.port = self.socket.getsockname()[1]
        self.contact = f"Contact: <sip:trunk@127.0.0.1:{self.port};transport={transport}>\r\n"
        if transport != "udp":
            self.socket.listen()
        in_background(self.listen)

    def listen(self):
        while True:
            with suppress(OSError):
                if self.transport == "udp":
                    self.deliver(Message(self.socket.recv(65000), self.send))
                else:
                    accepted = self.socket.accept()[0]
                    self.follow(self.tls[0].wrap_socket(accepted, server_side=True) if self.tls else accepted)

    def follow(self, connection):
        def read():
            head = b""
            with suppress(OSError), connection.makefile("rb") as stream:
                for line in stream:
                    head = (head + line).lstrip()
                    if head.endswith(b"\r\n\r\n"):
                        self.deliver(Message(head + stream.read(int(Message(head, None)["Content-Length"])), connection.sendall))
                        head = b""

        in_background(read)
        return connection

    def deliver(self, message):
        if message.method == "OPTIONS":
            self.reply(message, 200)
        elif message.status or message.head not in self.seen:
            self.seen.add(message.head)
            self.inbox.append(message)

    @cached_property
    def connection(self):
        plain = socket.create_connection((EDGE, self.edge.sip + bool(self.tls)), source_address=("127.0.0.1", 0))
        return self.follow(self.tls[1].wrap_socket(plain, server_hostname=EDGE) if self.tls else plain)

    def send(self, data):
        if self.transport == "udp":
            self.socket.sendto(data, (EDGE, self.edge.sip))
        else:
            self.connection.sendall(data)

    def take(self, what, matches, seconds=15):
        """Waits for a message that `matches`, and removes it from the inbox."""
        end = time.monotonic() + seconds
        while not (found := next(filter(matches, self.inbox), None)):
            assert time.monotonic() < end, f"no {what}; last received {self.inbox[-1:]}"
            time.sleep(0.01)
        self.inbox.remove(found)
        return found

    def reply(self, request, status, body="", headers="", tag="peer"):
        copied = "".join(f"{name}: {value}\r\n" for name in ("Via", "Record-Route", "From", "Call-ID", "CSeq") for value in request.all(name))
        to = request["To"] + f";tag={tag}" * ("tag=" not in request["To"])
        request.send_back(f"SIP/2.0 {status} Status\r\n{copied}To: {to}\r\n{self.contact}{headers}{content(body)}".encode())


class Call:
    """One call of a peer. Each has its own caller and dialed number."""

    def __init__(self, stack, sender=None, peer=None):
        stack.scripted.append(self)
        self.stack, self.peer, serial = stack, peer or stack.trunk, next(NUMBERS)
        self.number, self.dialed, self.id = f"+81905555{serial}", f"+8135555{serial}", secrets.token_hex(12)
        self.sender = (sender or f"<sip:{self.number}@carrier.example;user=phone>") + ";tag=peer"
        self.uri = f"sip:{self.dialed}@{stack.address}"
        self.to, self.routes, self.sequence, self.version, self.up = f"<{self.uri}>", [], 0, 0, False
        self.packets, self.clock = itertools.count(1), 0
        self.open_media()

    def open_media(self):
        self.rtp = socket.socket(type=socket.SOCK_DGRAM)
        self.rtp.bind(("127.0.0.1", 0))
        self.rtp.setblocking(False)

    def sdp(self, codecs=(0, 101), more="a=sendrecv\r\n", profile="RTP/AVP", host="127.0.0.1"):
        self.version += 1
        maps = "".join(f"a=rtpmap:{codec} {CODECS[codec]}\r\n" for codec in codecs)
        return (f"v=0\r\no=carrier 1 {self.version} IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 {host}\r\nt=0 0\r\n"
                f"m=audio {self.rtp.getsockname()[1]} {profile} {' '.join(map(str, codecs))}\r\n{maps}a=ptime:20\r\n{more}")

    def send(self, method, body="", headers="", kind="application/sdp", same_branch=False, rewrite=str.encode):
        self.sequence += method not in ("ACK", "CANCEL")
        if not same_branch:
            self.branch = f"z9hG4bK{secrets.token_hex(8)}"
        routes = "".join(f"Route: {route}\r\n" for route in self.routes)
        self.peer.send(rewrite(
            f"{method} {self.uri} SIP/2.0\r\nVia: SIP/2.0/{self.peer.transport.upper()} 127.0.0.1:{self.peer.port};branch={self.branch};rport\r\n"
            f"{routes}Max-Forwards: 68\r\nFrom: {self.sender}\r\nTo: {self.to}\r\nCall-ID: {self.id}\r\nCSeq: {self.sequence} {method}\r\n"
            f"{self.peer.contact}{headers}{content(body, kind)}"))

    def final(self):
        """Waits for the final response to the latest request other than CANCEL, and returns its status."""
        self.response = self.peer.take("final response", lambda it: (it.status or 0) >= 200 and self.branch in it["Via"] and "CANCEL" not in it["CSeq"])
        return self.response.status

    def request(self, *arguments, **options):
        self.send(*arguments, **options)
        return self.final()

    def confirm(self, status, answer=""):
        before, self.to = self.to, self.response["To"]
        if status == 200:
            if not self.up:
                self.routes, self.uri = self.response.all("Record-Route")[::-1], self.response["Contact"].strip("<>")
            self.up, self.remote = True, self.response.body
        self.send("ACK", answer, same_branch=status != 200)
        if not self.up:
            self.to = before
        return status

    def dial(self, body=None, headers="", answer="", **options):
        """Sends an INVITE or a re-INVITE and its ACK, and returns the status."""
        return self.confirm(self.request("INVITE", self.sdp() if body is None else body, headers, **options), answer)

    def rings(self):
        """Waits for a new call from the bridge."""
        invite = self.invite = self.peer.take("INVITE", lambda it: it.method == "INVITE" and "tag=" not in it["To"])
        self.id, self.sender, self.to, self.remote = invite["Call-ID"], invite["To"] + ";tag=peer", invite["From"], invite.body
        self.routes, self.uri = invite.all("Record-Route"), invite["Contact"].strip("<>")
        self.peer.reply(invite, 100)
        return self

    def responds(self, status, body="", headers=""):
        self.peer.reply(self.invite, status, body, headers)
        if status >= 200:
            self.receives("ACK", None)
        self.up = status == 200

    def receives(self, method, status=200, body="", headers=""):
        """Waits for a request in this call, responds to it unless `status` is `None`, and returns it."""
        request = self.peer.take(method, lambda it: (it.method, it["Call-ID"]) == (method, self.id))
        if status:
            self.peer.reply(request, status, body, headers)
        self.up &= method != "BYE"
        return request

    def hang_up(self):
        self.up = False
        return self.request("BYE")

    def media(self):
        return re.findall(r"c=IN IP4 (\S+)", self.remote)[-1], int(re.search(r"m=audio (\d+)", self.remote)[1])

    def packet(self, kind, payload, marker=False):
        self.rtp.sendto(struct.pack("!BBHII", 0x80, kind | marker << 7, next(self.packets), self.clock, 77) + payload, self.media())

    def plays(self, audio, codec=0):
        began = time.monotonic()
        for at in range(0, len(audio), 160):
            self.packet(codec, audio[at : at + 160])
            self.clock += 160
            time.sleep(max(0, began + (at + 160) / RATE - time.monotonic()))

    def key(self, key, kind=101, rate=8000):
        """Sends a key of 100 ms as an RFC 4733 event."""
        for frames, end in [(1, 0), (2, 0), (3, 0), (4, 0), (5, 1), (5, 1), (5, 1)]:
            self.packet(kind, struct.pack("!BBH", KEYS.index(key), end << 7 | 10, frames * rate // 50), frames == 1)
            time.sleep(0.02)
        self.clock += 7 * rate // 50

    def received(self, kind):
        """Returns the packets of one payload type that arrived since the last call, and discards the others."""
        packets = []
        with suppress(BlockingIOError):
            while True:
                packets.append(self.rtp.recv(2000))
        return [packet for packet in packets if packet[1] & 127 == kind]

    def hears(self, codec=0, name="music", meanwhile=lambda: time.sleep(0.1)):
        """Waits for new audio in `codec`. In G.711, it must be the tone of `name` unless that is `None`."""
        self.received(codec)
        packets, end = [], time.monotonic() + 10
        while time.monotonic() < end:
            meanwhile()
            packets += self.received(codec)
            if len(packets) > 15:
                if codec not in G711 or not name:
                    return
                sound = b"".join(struct.pack("h", G711[codec][byte]) for packet in packets[-10:] for byte in packet[12:])
                if all(name in heard for heard in tones(sound)):
                    return
        raise AssertionError(f"no {name} in {len(packets)} packets of {CODECS[codec]}; the other side's SDP is {self.remote}")

    def keys(self, count):
        """Waits for `count` RFC 4733 events, and returns the keys of all that arrived."""
        events = {}
        until(f"{count} keys arrive", lambda: events.update({packet[4:8]: KEYS[packet[12]] for packet in self.received(101)}) or len(events) >= count, 10)
        return "".join(events.values())

    def talks_to(self, agent, codec=0):
        """Checks the audio in both directions."""
        ours, theirs = encode(codec, TONES["ken"]) * 3, encode(0, TONES["mia"]) * 3
        agent.hears(0, "ken", lambda: self.plays(ours, codec))
        self.hears(codec, "mia", lambda: agent.plays(theirs))

    @cached_property
    def conversation(self):
        return until("the call has a conversation", lambda: [one for one in self.stack.open() if one["attributes"].get("dialed") == self.dialed])[0]["conversation"]

    def view(self):
        return self.stack.view(self.conversation)

    def gets_callback(self):
        until("the key has requested a callback", lambda: self.view().get("callback"), 10)
        self.receives("BYE")


class Exchange(Stack):
    """A stack whose carrier, and Mia's phone, are scripted."""

    staff = agent("mia", ["support"]) + agent("sue", [], more='role = "supervisor"')
    routing = """
[[queue]]
name = "support"
offer_timeout = "50s"
[[queue]]
name = "priority"
[[rule]]
name = "forwarded"
when = "has(attributes.sip_x_plan) && attributes.sip_x_plan == 'gold' && attributes.forwarded_from == '+81355550001'"
queues = ["priority"]
[[rule]]
name = "all"
when = "true"
queues = ["support"]
"""
    mia = None
    scripted = cached_property(lambda self: [])
    trunk = cached_property(lambda self: Peer(self, self.carrier))

    def voice_line(self):
        return super().voice_line().replace('announce_every = "1s"', "")

    def waiting(self, codecs=(0, 101), headers="", sender=None, **options):
        """Returns a call that is in the queue and hears music."""
        call = Call(self, sender)
        assert call.dial(call.sdp(codecs), headers, **options) == 200, call.response
        call.hears(codecs[0])
        call.view()
        return call

    def ringing(self):
        """Signs Mia in and returns her next call."""
        phone = BarePhone(self, "mia")
        assert phone.registers() == 200
        phone.socket.close()
        call = Call(self, peer=Peer(self, phone.port))
        self.sign("in", "mia")
        return call.rings()

    def answering(self):
        call = self.ringing()
        call.responds(200, call.sdp())
        return call

    def calling_back(self):
        """Returns a callback that is ringing at the carrier, and Mia's call."""
        first = self.waiting()
        first.key("1")
        first.gets_callback()
        mia, call = self.answering(), Call(self).rings()
        call.conversation, call.number, call.dialed = first.conversation, first.number, first.dialed
        return call, mia

    @contextmanager
    def cleaned(self):
        """Ends the calls that the block leaves behind, and checks that their media ports are released."""
        try:
            yield
        finally:
            calls, self.scripted = self.scripted, []
            for call in calls:
                if call.up:
                    call.hang_up()
            self.sign("out", "mia")
            for left in self.open():
                try:
                    self.cluster.up[0].ask("POST", f"/v1/admin/tenants/{self.cluster.tenant}/conversations/{left['conversation']}/close", {})
                except RuntimeError:
                    # A hang-up may have closed it first.
                    if self.view(left["conversation"])["phase"] not in ("closed", "wrap_up"):
                        raise
            until("the bridge has no calls", lambda: self.call_count() == 0, 10)
        until("rtpengine has released the calls", lambda: not {call.id for call in calls} & set(self.rtpengine("list")["calls"]), 10)
