"""Minimal HTTP and WebSocket clients that, unlike those of `Node` and `Cluster`, expose refusals instead of raising."""

import base64
import http.client
import json
import secrets
import socket
import struct
import threading
import time
from contextlib import closing, suppress

from cluster import until


def require(value, what):
    """Returns `value`, which a case needs in order to prove anything. Raises `RuntimeError` if it is falsy."""
    if not value:
        raise RuntimeError(f"setup failed: {what}")
    return value


def within(seconds, look, interval_s=0.1):
    """Polls `look` and returns its first truthy result, or `None` after `seconds`."""
    end = time.monotonic() + seconds
    while not (found := look()) and time.monotonic() < end:
        time.sleep(interval_s)
    return found or None


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwt(header, claims, sign):
    """Returns a JWT whose signature is `sign(signing input)`."""
    content = ".".join(base64url(json.dumps(part).encode()) for part in (header, claims))
    return f"{content}.{base64url(sign(content.encode()))}"


def claims_of(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


class Response:
    """A buffered HTTP response. Indexing it reads a JSON field and requires a successful status."""

    def __init__(self, response):
        self.status, self.headers = response.status, response.headers
        self.content = response.read()
        self.text = self.content.decode(errors="replace")
        self.ok = self.status < 300
        self.json = {}
        with suppress(ValueError):
            self.json = json.loads(self.text)

    def __getitem__(self, name):
        return self.require().json[name]

    def __repr__(self):
        return f"{self.status} {self.text[:300]}"

    def require(self):
        require(self.ok, self)
        return self

    def cookies(self):
        """Returns the cookies that the response sets, without those that it clears."""
        pairs = (line.split(";")[0].split("=", 1) for line in self.headers.get_all("set-cookie", []))
        return {name: value for name, value in pairs if value}


def request(port, method, path, token=None, body=None, headers=None, source="127.0.0.1", host="127.0.0.1"):
    """Sends a request from the loopback address `source`. Retries a 429 that asks for a short delay."""
    headers = dict(headers or {})
    if token:
        headers["Authorization"] = f"Bearer {token}"
    if body is not None and not isinstance(body, bytes):
        body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
    for _ in range(200):
        with closing(http.client.HTTPConnection(host, port, timeout=40, source_address=(source, 0))) as connection:
            connection.request(method, path, body, headers)
            response = Response(connection.getresponse())
        delay_ms = response.status == 429 and response.json.get("retry_after_ms")
        if not delay_ms or delay_ms > 500:
            break
        time.sleep(delay_ms / 1000)
    # A refusal proves nothing if the route was renamed.
    require(path.startswith("/v1/admin/") or '"unknown_route"' not in response.text, f"{method} {path} does not exist")
    return response


class WebSocket:
    """A connection that has sent `hello`. It collects the server's frames in `frames` until it is `closed`."""

    TEXT, CLOSE, PING, PONG = 1, 8, 9, 10

    def __init__(self, port, token, host="127.0.0.1", **hello):
        self.socket = socket.create_connection((host, port))
        self.frames, self.closed, self.stream = [], False, self.socket.makefile("rb")
        key = base64.b64encode(secrets.token_bytes(16)).decode()
        upgrade = f"GET /v1/ws HTTP/1.1\r\nHost: {host}:{port}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
        self.socket.sendall(f"{upgrade}Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Protocol: kaiwa.v1\r\n\r\n".encode())
        require(self.stream.readline().startswith(b"HTTP/1.1 101"), "the WebSocket upgrade was refused")
        while self.stream.readline().strip():
            pass
        threading.Thread(target=self.read, daemon=True).start()
        self.send({"type": "hello", "token": token, "instance": secrets.randbits(50), **hello})
        until("the server answers `hello`", lambda: self.frames or self.closed)
        require(self.frames and self.frames[0]["type"] != "error", f"`hello` was refused: {self.frames}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()

    def send(self, frame):
        self.write(self.TEXT, json.dumps({"v": 1, **frame}).encode())

    def ask(self, frame):
        """Sends a command frame and returns the reply."""
        number = secrets.randbits(30)
        self.send({"id": number, "number": number, **frame})
        return until("the server answers the frame", lambda: next((reply for reply in self.frames if reply.get("id") == number), None))

    def write(self, opcode, data):
        # A single frame (RFC 6455, section 5.2) with an all-zero mask.
        length = bytes([0x80 | len(data)]) if len(data) < 126 else b"\xfe" + struct.pack(">H", len(data))
        self.socket.sendall(bytes([0x80 | opcode]) + length + bytes(4) + data)

    def read(self):
        with suppress(OSError, ValueError):
            while len(header := self.stream.read(2)) == 2 and (opcode := header[0] & 15) != self.CLOSE:
                length = header[1] & 127
                if length > 125:
                    length = int.from_bytes(self.stream.read(2 if length == 126 else 8))
                data = self.stream.read(length)
                if opcode == self.PING:
                    self.write(self.PONG, data)
                elif opcode == self.TEXT:
                    self.frames.append(json.loads(data))
        self.closed = True
