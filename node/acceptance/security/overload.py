"""The most expensive permitted requests of one tenant and of anonymous clients, and a second tenant who suffers them.

`docs/load-testers/specialized-tests.md#expensive-requests` describes the drill. Bodies are built once and sent from a
separate process at the lowest priority, so that the attack takes little CPU time from the node or the victim.
"""

import itertools
import json
import multiprocessing
import os
import secrets
import smtplib
import socket
import threading
import time
from collections import Counter
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from harness import require, until
from harness.http import Connection
from security.server import Tenant, slack

MIB = 1 << 20
ADDRESSES = [f"127.0.0.{host}" for host in range(2, 10)]
# Only these fill their share with unfinished input, so that the large bodies of the others are still parsed.
STALLING_ADDRESSES = ADDRESSES[:3]
STAFF_CONNECTIONS = 4
SOCKETS = 96
SLOW_BODIES_PER_ADDRESS = 12
# The pause after each attempt, which keeps refused requests from becoming a flood of cheap ones.
PAUSE_S = 0.25
SCOPES = (
    "settings:read settings:write content:write reports:read data:export contacts:read contacts:write contacts:merge "
    "conversations:read"
)
JSON = {"Content-Type": "application/json"}


def memory_bound_bytes(connections):
    """Returns the growth of resident memory that `docs/operators/security.md#memory-under-attack` allows."""
    anonymous, tenants, email, working = 256, 512, 512, 512
    return (anonymous + tenants + email + working) * MIB + connections * (160 << 10)


def memory_bytes(node, field):
    """Returns `VmRSS`, the node's resident memory, or `VmHWM`, its peak."""
    lines = Path(f"/proc/{node.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) << 10 for line in lines if line.startswith(f"{field}:"))


def encode(value):
    return json.dumps(value, separators=(",", ":")).encode()


def many_values(size, name="a"):
    """Returns a JSON object of nearly `size` bytes that is as large as possible once it is parsed."""
    return b'{"%s":[%s0]}' % (name.encode(), b"0," * (size // 2 - 100))


def deep_values(size):
    """Like `many_values`, below long keys that each value's location repeats."""
    return b'{"%s":' % (b"k" * 64) * 8 + many_values(size - 1000) + b"}" * 8


def frame(payload):
    """Returns a WebSocket text frame whose mask is zero."""
    if len(payload) < 1 << 16:
        return b"\x81\xfe" + len(payload).to_bytes(2, "big") + bytes(4) + payload
    return b"\x81\xff" + len(payload).to_bytes(8, "big") + bytes(4) + payload


def open_socket(url, token, source="127.0.0.1"):
    """Returns a raw WebSocket that the node has welcomed. Raises `OSError` otherwise."""
    url = urlsplit(url)
    raw = socket.create_connection((url.hostname, url.port), 30, (source, 0))
    try:
        raw.sendall(
            b"GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        )
        raw.recv(4096)
        hello = {"v": 1, "type": "hello", "instance": secrets.randbits(50), "token": token}
        raw.sendall(frame(encode(hello)))
        if b"welcome" not in raw.recv(4096):
            raise ConnectionError("`hello` was refused")
    except OSError:
        raw.close()
        raise
    return raw


class Attack:
    """A tenant's staff and anonymous clients. `outcomes` counts the results by kind of request."""

    def __init__(self, server):
        self.node, self.tenant, self.outcomes = server.node, Tenant(server, slack()), Counter()
        self.attempts = [*self._staff(), *self._anonymous(), *self._sockets()]

    def _staff(self):
        tenant, now_ms = self.tenant, int(time.time() * 1000)
        key, customer = tenant.api_key(*SCOPES.split()), tenant.customer("attacker")
        conversation = tenant.start(customer, "word " * 6000)
        tenant.assign(conversation)
        queue = tenant.admin("GET", "/queues")["queues"][0]
        routed = {"queues": [queue["id"]]}

        def policy(conditions):
            parts = [{"weight": 1, "classification": routed}]
            rules = [{"name": f"r{at}", "when": when, "parts": parts} for at, when in enumerate(conditions)]
            return {"queues": {queue["id"]: {"name": queue["settings"]["name"]}}, "rules": rules, "fallback": routed}

        long_rules = policy(" || ".join(f"customer == '{at}-{n}'" for n in range(40)) for at in range(32))
        greedy = {"channel": "web_chat", "policy": policy(["size(trusted.map(k, trusted.text + k)) > 0"] * 32)}
        greedy["trusted"] = {f"k{n}": 0 for n in range(1500)} | {"text": "x" * 200_000}
        replay = {"from_ms": now_ms - 86_400_000, "until_ms": now_ms, "policies": [{"policy": policy([])}]}
        template = "{{ customer }} {{ agent }} " * 100
        templates = [{"kind": "canned_response", "name": f"t{n}", "resource": {"text": template}} for n in range(20)]
        rows = [{"fields": {"name": f"Person {n}"}, "emails": [f"p{n}@example.org"]} for n in range(100)]
        days = f"from={time.strftime('%F', time.gmtime(time.time() - 360 * 86_400))}&to={time.strftime('%F')}"
        requests = [
            ("largest JSON", "POST", f"{tenant.path}/resources", key, many_values(16 * MIB)),
            ("large JSON", "POST", f"{tenant.path}/policy/lint", key, many_values(MIB)),
            ("compilation", "POST", f"{tenant.path}/policy/try", key, encode({"channel": "a", "policy": long_rules})),
            ("evaluation", "POST", f"{tenant.path}/policy/try", key, encode(greedy)),
            ("templates", "POST", f"{tenant.path}/resources", key, encode({"changes": templates})),
            ("search", "GET", "/v1/search?count=true&text=" + "+".join(f"word{n}" for n in range(16)), key, None),
            ("report", "GET", f"/v1/reports/summary?interval=day&compare=year&by=agent&{days}", key, None),
            ("export", "GET", "/v1/contact-export", key, None),
            ("import", "POST", "/v1/contact-import", key, encode({"rows": rows})),
            ("simulation", "POST", "/v1/reports/replay", key, encode(replay)),
        ]
        for name, *request in requests:
            count = 1 if name == "largest JSON" else STAFF_CONNECTIONS
            yield from [(name, partial(self._request, "127.0.0.1", *request))] * count
        upload = ("POST", f"/v1/conversations/{conversation}/files?name=a.txt", tenant.ann, b"text " * (2 * MIB - 1))
        yield "upload", partial(self._request, "127.0.0.1", *upload)
        lines = b"".join(b"%076d\r\n" % n for n in range(100_000))
        yield "email", partial(self._email, b"From: a@example.org\r\nSubject: large\r\n\r\n" + lines)

    def _anonymous(self):
        callback, deep, values = f"/v1/channels/{self.tenant.id}/slack", deep_values(MIB // 4), many_values(MIB // 4)
        objects = b"[%s0]" % (b'{"a":0},' * (MIB // 2 - 100))
        for address in ADDRESSES:
            yield "password", partial(self._guess, address)
            yield "anonymous JSON", partial(self._request, address, "POST", "/v1/login/password", None, deep)
            yield "callback", partial(self._request, address, "POST", callback, None, values)
            yield "largest callback", partial(self._request, address, "POST", callback, None, objects)
        for address in STALLING_ADDRESSES:
            head = f"POST {callback} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {4 * MIB}\r\n\r\n".encode()
            slow = partial(self._stall, address, head + objects)
            yield from [("slow body", slow)] * SLOW_BODIES_PER_ADDRESS
            yield "slow headers", partial(self._stall, address, b"GET / HTTP/1.1\r\nX-Long: " + b"x" * 60_000)

    def _sockets(self):
        large = frame(many_values(MIB))
        unfinished = frame(bytes(2 * MIB))[:-1]
        for at in range(SOCKETS):
            is_staff = at < 16
            token = self.tenant.bob if is_staff else self.tenant.customer(f"c{at}")
            source = "127.0.0.1" if is_staff else STALLING_ADDRESSES[at % len(STALLING_ADDRESSES)]
            name, content = ("large frame", large) if at % 4 == 0 else ("unfinished frame", unfinished)
            yield name, partial(self._send_frame, source, token, content)

    def _request(self, source, method, path, token, body):
        with Connection(self.node.api_url, source=source) as connection:
            response = connection.open(method, path, token, body, JSON if body and body[0] in b"[{" else None)
            while response.read(MIB):
                pass
            is_busy = response.status in (429, 503)
            return "no Retry-After" if is_busy and "Retry-After" not in response.headers else response.status

    def _guess(self, source):
        guess = {"email": f"{secrets.token_hex(4)}@example.org", "password": "not the password"}
        return self._request(source, "POST", "/v1/login/password", None, encode(guess))

    def _stall(self, source, content):
        with socket.create_connection((self.node.host, self.node.api_port), 40, (source, 0)) as raw:
            raw.sendall(content)
            return raw.recv(12)[9:].decode() or "closed"

    def _send_frame(self, source, token, content):
        with open_socket(self.node.api_url, token, source) as raw:
            raw.sendall(content)
            while data := raw.recv(1 << 16):
                if b'"error"' in data:
                    return "answered"
            return "closed"

    def _email(self, content):
        with smtplib.LMTP("127.0.0.1", self.node.lmtp_port, "mx.example.org") as lmtp:
            lmtp.sendmail("a@example.org", [self.tenant.mailbox], content)
            return 250

    def _run(self, results, stop):
        os.nice(19)
        outcomes = []

        def repeat(name, attempt):
            for tries in itertools.count(1):
                try:
                    outcome = attempt()
                except OSError:
                    outcome = "closed"
                outcomes.append((name, outcome))
                is_refused = outcome in ("closed", 413, 429, "429", 503)
                time.sleep(PAUSE_S * (2 ** min(tries, 4) if is_refused else 1))

        for attempt in self.attempts:
            threading.Thread(target=repeat, args=attempt, daemon=True).start()
        stop.wait()
        results.send(outcomes[:])
        # Ending the process closes its connections, however long their threads would still wait.
        os._exit(0)

    @contextmanager
    def running(self):
        context = multiprocessing.get_context("fork")
        (results, sender), stop = context.Pipe(duplex=False), context.Event()
        process = context.Process(target=self._run, args=(sender, stop), daemon=True)
        process.start()
        sender.close()
        try:
            yield
            stop.set()
            self.outcomes.update(results.recv())
        finally:
            process.kill()
            process.join()


class Victim:
    """A tenant whose customers write and whose supervisor reads, at a fixed rate."""

    # Each stays below the limits of one principal.
    CHATS = 8

    def __init__(self, server):
        self.node, self.tenant = server.node, Tenant(server)
        tokens = [self.tenant.customer(f"victim{at}") for at in range(self.CHATS)]
        self.chats = [(token, self.tenant.start(token)) for token in tokens]

    def measure(self, seconds, per_second):
        """Returns the latencies in seconds, each from the time at which its request was due. Raises if one fails."""
        latencies, started = [], time.monotonic()
        with Connection(self.node.api_url) as connection:
            for at in range(int(seconds * per_second)):
                token, conversation = self.chats[at // 2 % self.CHATS]
                path, due = f"/v1/conversations/{conversation}", started + at / per_second
                if time.monotonic() > started + 2 * seconds:
                    break
                time.sleep(max(0, due - time.monotonic()))
                if at % 2:
                    connection.request("GET", path, self.tenant.sue).require()
                else:
                    connection.request("POST", f"{path}/messages", token, {"body": {"text": "hello"}}).require()
                latencies.append(time.monotonic() - due)
        return latencies


def wait_until_idle(node):
    """Waits until the node has finished the work that an attack left behind."""

    def cpu_s():
        fields = Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def is_idle():
        before = cpu_s()
        time.sleep(1)
        return cpu_s() - before < 0.2

    until("the node is idle", is_idle, 300)


def p99(latencies):
    return sorted(require(latencies, "no request was measured"))[len(latencies) * 99 // 100]
