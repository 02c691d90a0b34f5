"""An HTTP client that follows no redirect, keeps no cookie and uses no proxy, so a test sees what the server sent.

It is built on the standard library because the SDKs under test pin their own versions of the common clients.
"""

import http.client
import json
import time
from contextlib import suppress
from urllib.parse import urlsplit

from harness.waiting import require, until

RATE_LIMIT_ATTEMPTS = 30


class HttpError(RuntimeError):
    """A request that had to succeed was answered with `response`."""

    def __init__(self, response):
        super().__init__(f"{response.request_line}: {response.status}: {response.text}")
        self.response = response


class Response:
    """A buffered response. `json` is `{}` if the body is not JSON. Indexing reads a field and requires success."""

    def __init__(self, request_line, response):
        self.request_line, self.status, self.headers = request_line, response.status, response.headers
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
        """Returns the response. Raises `HttpError` unless it is successful."""
        __tracebackhide__ = True
        if not self.ok:
            raise HttpError(self)
        return self

    def cookies(self):
        """Returns the cookies that the response sets, without those that it clears."""
        pairs = (line.split(";")[0].split("=", 1) for line in self.headers.get_all("set-cookie", []))
        return {name: value for name, value in pairs if value}


class Connection:
    """A persistent connection to the host of `url`, for one thread. It reconnects on the request after a failure.

    `source` is the local address to connect from. `tls` is the `ssl.SSLContext` for an `https` URL.
    """

    def __init__(self, url, *, timeout_s=40, source=None, tls=None):
        url, options = urlsplit(url), {"timeout": timeout_s, "source_address": source and (source, 0)}
        if url.scheme == "https":
            self.connection = http.client.HTTPSConnection(url.netloc, context=tls, **options)
        else:
            self.connection = http.client.HTTPConnection(url.netloc, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def open(self, method, path, token=None, body=None, headers=None):
        """Like `request`, but returns the unread `http.client.HTTPResponse`, for a stream."""
        headers = dict(headers or {})
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
            if "content-type" not in map(str.lower, headers):
                headers["Content-Type"] = "application/json"
        self.connection.request(method, path, body, headers)
        return self.connection.getresponse()

    def request(self, method, path, token=None, body=None, headers=None):
        """Returns the `Response`, whatever its status. Raises `OSError` if no complete response arrives.

        A `body` that is not `bytes` is sent as JSON.
        """
        try:
            return Response(f"{method} {path}", self.open(method, path, token, body, headers))
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            if isinstance(error, OSError):
                raise
            raise ConnectionError(f"{method} {path}: {error!r}") from error


def request(method, url, token=None, body=None, headers=None, **options):
    """Sends one request on a new `Connection` with `options`."""
    path = url.partition("://")[2].partition("/")[2]
    with Connection(url, **options) as connection:
        return connection.request(method, f"/{path}", token, body, headers)


def call_api(method, url, token=None, body=None, headers=None, **options):
    """Like `request`, for kaiwa's API. Raises if the route is unknown.

    Waits for the caller's request limit, which a loop reaches against a release build. Limits that ask for a longer
    delay are what a test is about, so their refusals are returned.
    """
    for _ in range(RATE_LIMIT_ATTEMPTS):
        response = request(method, url, token, body, headers, **options)
        if not (response.status == 429 and "rate_limited" in response.text and response.headers["Retry-After"] == "1"):
            break
        time.sleep(1)
    # A refusal proves nothing if the route was renamed.
    is_admin = urlsplit(url).path.startswith("/v1/admin/")
    require(is_admin or '"unknown_route"' not in response.text, f"{method} {url} does not exist")
    return response


def responds(url, timeout_s=3, **options):
    """Returns whether a GET request for `url` succeeds."""
    try:
        return request("GET", url, timeout_s=timeout_s, **options).ok
    except OSError:
        return False


def wait_for(url, seconds=30, process=None):
    """Waits until `url` responds. Raises `RuntimeError` after `seconds`, or as soon as the server's `process` exits."""

    def is_up():
        if process and not process.is_running:
            raise RuntimeError(f"the server of {url} exited with code {process.returncode}: {process.output()[-2000:]}")
        return responds(url)

    until(f"{url} responds", is_up, seconds)
