"""A loopback HTTP server with the authentication, rate limit and occasional failure of a help desk's API."""

import itertools
import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, urlsplit


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers, body = self.server.respond(urlsplit(self.path), self.headers)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        # Tests kill the client.
        with suppress(ConnectionError):
            self.send_response(status)
            for name, value in {**headers, "Content-Length": len(body)}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class StandIn(ThreadingHTTPServer):
    """Serves `routes`, which maps a path to JSON, to bytes, to a URL to redirect to, or to a function of the query."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.routes, self.required_headers, self.credentials = {}, {}, []
        self.numbers = itertools.count(1)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def add(self, prefix, routes):
        self.routes |= {prefix + path: response for path, response in routes.items()}

    def publish(self, name, response):
        """Adds a route that ends in a file name, and returns its URL."""
        path = f"/attachments/{len(self.routes)}/{quote(name)}"
        self.routes[path] = response
        return self.url + path

    def respond(self, url, headers):
        self.credentials += [name for name in ("Authorization", "api_access_token") if name in headers]
        if any(headers[name] != value for name, value in self.required_headers.items()):
            return 401, {}, {"error": "Invalid token"}
        if self.required_headers and (failure := {2: 429, 4: 503}.get(next(self.numbers))):
            return failure, {"Retry-After": 1}, b"Retry later"
        match self.routes.get(url.path):
            case None:
                return 404, {}, {"error": "Not found"}
            case str(location):
                return 302, {"Location": location}, b""
            case response:
                return 200, {}, response(dict(parse_qsl(url.query))) if callable(response) else response


def numbered_page(items, query, size):
    start = (int(query.get("page", 1)) - 1) * size
    return items[start : start + size]
