"""Fake external services, which run on threads of the test process until their sandbox closes."""

import json
import ssl
import sys
import threading
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.parse import parse_qsl, urlsplit


class TcpServer(ThreadingTCPServer):
    """Serves `port` with a `socketserver` handler class. `tls` is an `ssl.SSLContext`.

    If a handler raises, closing the sandbox raises the same error, so an assertion in a handler fails the test.
    """

    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, sandbox, handler, host="127.0.0.1", port=0, tls=None):
        super().__init__((host, port), handler)
        self.host, self.port, self.errors = host, self.server_address[1], []
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        sandbox.callback(self.stop)

    def stop(self):
        """Stops accepting connections. Raises the first error of a handler."""
        self.shutdown()
        self.server_close()
        errors, self.errors = self.errors, []
        if errors:
            raise errors[0]

    def handle_error(self, request, client_address):
        # Tests kill the clients.
        if not isinstance(error := sys.exception(), ConnectionError | TimeoutError | ssl.SSLError):
            self.errors.append(error)
            super().handle_error(request, client_address)


@dataclass
class Request:
    """A request to a `FakeServer`. `target` is the path with the query, and `client` is the sender's IP address."""

    method: str
    target: str
    headers: Message
    body: bytes
    client: str

    @property
    def path(self):
        return urlsplit(self.target).path

    @property
    def query(self):
        return dict(parse_qsl(urlsplit(self.target).query, keep_blank_values=True))

    @property
    def text(self):
        return self.body.decode()

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def form(self):
        return dict(parse_qsl(self.text, keep_blank_values=True))


@dataclass
class Reply:
    """A response of a `FakeServer`. A `body` that is not `bytes` is sent as JSON."""

    status: int = 200
    body: object = b""
    headers: dict = field(default_factory=dict)


class FakeServer(TcpServer):
    """An HTTP server at `url` that records its `requests`. `options` are those of `TcpServer`.

    The function `respond`, or a subclass's method, receives each `Request`. It returns a `Reply`, a body to send with
    status 200, or `None` for status 204. Raising `ConnectionError` closes the connection without a response.
    """

    def __init__(self, sandbox, respond=None, **options):
        self.requests = []
        if respond:
            self.respond = respond
        super().__init__(sandbox, HttpHandler, **options)
        self.url = f"{'https' if options.get('tls') else 'http'}://{self.host}:{self.port}"

    def respond(self, request):
        return None


class HttpHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        request = Request(self.command, self.path, self.headers, self.read_body(), self.client_address[0])
        self.server.requests.append(request)
        reply = self.server.respond(request)
        if not isinstance(reply, Reply):
            reply = Reply(204) if reply is None else Reply(200, reply)
        body, headers = reply.body, {}
        if not isinstance(body, bytes):
            body, headers["content-type"] = json.dumps(body).encode(), "application/json"
        headers["content-length"] = len(body)
        self.send_response(reply.status)
        for name, value in (headers | {name.lower(): value for name, value in reply.headers.items()}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_DELETE = do_HEAD = do_OPTIONS = do_PATCH = do_POST = do_PUT = do_GET

    def read_body(self):
        if self.headers["transfer-encoding"] != "chunked":
            return self.read(int(self.headers.get("content-length", 0)))
        body = b""
        while size := int(self.rfile.readline().strip() or b"0", 16):
            body += self.read(size + 2)[:size]
        self.read(2)
        return body

    def read(self, size):
        if len(data := self.rfile.read(size)) < size:
            raise ConnectionError("the client left during its request")
        return data

    def log_message(self, *_):
        pass
