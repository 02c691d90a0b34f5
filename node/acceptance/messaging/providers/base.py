"""What all simulated services share: an HTTP API, a media store, and hooks for injecting faults."""

import email.policy
import itertools
import json
import secrets
import struct
import time
import traceback
import zlib
from dataclasses import dataclass, field, replace
from urllib.parse import parse_qsl, unquote, urlsplit

from harness import FakeServer, Reply, call_api, sample_account
from harness import request as http_request

NUMBERS = itertools.count(100_000)
SECRET = "a-secret-that-only-these-tests-know"
TOKEN = "the-access-token"
NAME = "Mio Hayashi"
LATITUDE, LONGITUDE = 35.6812, 139.7671
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def picture():
    """Returns a one-pixel PNG image that differs from all earlier ones."""

    def chunk(kind, content):
        return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))

    header, pixel = struct.pack(">IIBBBBB", 1, 1, 8, 2, 0, 0, 0), next(NUMBERS).to_bytes(4)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(pixel)) + chunk(b"IEND", b"")


def nonce():
    return secrets.token_hex(8)


def now_ms():
    return int(time.time() * 1000)


def utf16_length(text):
    return len(text.encode("utf-16-le")) // 2


def encode(payload):
    """Returns a payload as JSON. Bytes are left as they are, so that a test can sign a malformed body."""
    return payload if isinstance(payload, bytes) else json.dumps(payload).encode()


def without(value, *keys):
    """Returns a request without empty values and `keys`, at any depth. SDKs spell out the service's defaults."""
    if isinstance(value, list):
        return [without(item, *keys) for item in value]
    if isinstance(value, dict):
        return {key: without(item, *keys) for key, item in value.items() if item and key not in keys}
    return value


def assert_equal(observed, expected):
    assert observed == expected, f"{observed!r} differs from {expected!r}"


class ApiRequest:
    """A node's call of the service's API, parsed from a `harness.Request`.

    `fields` merges the query with a JSON, form or multipart body. Files are bytes.
    """

    def __init__(self, request):
        self.method, self.target, self.path = request.method, request.target, unquote(request.path)
        self.headers, self.body = request.headers, request.body
        self.json, self.fields = {}, request.query
        match self.headers.get_content_type():
            case "application/json" if self.body:
                self.json = json.loads(self.body)
                self.fields |= self.json
            case "application/x-www-form-urlencoded":
                self.fields |= parse_qsl(self.body.decode(), keep_blank_values=True)
            case "multipart/form-data":
                header = f"Content-Type: {self.headers['content-type']}\r\n\r\n".encode()
                for part in email.message_from_bytes(header + self.body, policy=email.policy.HTTP).iter_parts():
                    content = part.get_payload(decode=True)
                    self.fields[part.get_param("name", header="content-disposition")] = (
                        content if part.get_filename() else content.decode()
                    )

    def __getitem__(self, name):
        return self.fields[name]

    def __repr__(self):
        return f"{self.method} {self.path} {str(self.fields)[:300]}"


@dataclass
class Webhook:
    """A signed callback."""

    body: bytes
    headers: dict = field(default_factory=dict)
    query: str = ""
    method: str = "POST"


@dataclass
class Message:
    """An outbound message as the customer sees it.

    | `kind`     | `content`                         |
    |------------|-----------------------------------|
    | `text`     | the text                          |
    | `file`     | the uploaded bytes, or a URL      |
    | `location` | the latitude and longitude        |
    | `sticker`  | the sticker's ID                  |
    | `template` | the service's own representation  |
    """

    to: str
    kind: str
    content: object
    choices: list = field(default_factory=list)
    request: ApiRequest = None
    id: int = field(default_factory=lambda: next(NUMBERS))

    def download(self):
        if isinstance(self.content, bytes):
            return self.content
        return http_request("GET", self.content, timeout_s=30).require().content


class Provider:
    """One business account on a service, and one customer.

    A subclass defines:

    - `text(text)`, and where the service has them `image(content)`, `choice(label)`, `location()` and `sticker()`.
      They return the payload of the webhook for a customer's message.
    - `sign(payload, secret)`, which returns the `Webhook`.
    - `values()`, which returns the account's options and secrets, and `authenticate(request)`, which returns the
      `Reply` that refuses a request, or `None`.
    - `read(request)`, which returns the `Message` that a request sends, or `None` for any other request.
    - `confirm(message)` and `answer(request)`, which return the `Reply` to a message and to any other request.
    - `verify_webhook(webhook)` and `verify_message(message)`, which pass them through the service's SDK. They run only
      with `uses_sdk`, because importing the SDKs takes longer than most tests.

    Tests inject faults by setting `on_send(message)` or `on_download(media_id)` to a function that waits, or returns a
    `Reply` in place of the usual one.
    """

    service = None
    # The customer's address, as outbound requests name it.
    customer = None
    # The service's limit for a text, and the function that measures it.
    text_max, length = None, staticmethod(len)
    # The kinds of `Message` other than text that the service can show.
    shows = set()
    choices_max = 0
    sticker_id = None
    deduplicates = False

    def __init__(self, sandbox, name=None, uses_sdk=False, tls=None):
        self.name, self.uses_sdk = name or self.service, uses_sdk
        self.sent, self.requests, self.violations, self.media = [], [], [], {}
        self.on_send = self.on_download = lambda _: None
        self.secret, self.webhook_url = SECRET, None
        self.server = FakeServer(sandbox, self.respond, tls=tls)
        self.url = self.server.url

    @property
    def channel(self):
        return self.service

    def account(self, **values):
        """Returns the account's section of a tenant file."""
        return sample_account(self.service, self.name, api_url=self.url, **self.values() | values)

    def connect(self, address, tenant):
        """Points the webhook at the cluster whose public URL is `address`."""
        self.webhook_url = f"{address}/v1/channels/{tenant}/{self.name}"

    def webhook(self, payload):
        webhook = self.sign(payload, self.secret)
        if self.uses_sdk:
            self.verify_webhook(webhook)
        return webhook

    def post(self, webhook):
        """Calls the webhook URL once and returns the `Response`."""
        url = urlsplit(self.webhook_url)._replace(query=webhook.query).geturl()
        headers = {"Content-Type": "application/json"} | webhook.headers
        return call_api(webhook.method, url, body=webhook.body or None, headers=headers)

    def deliver(self, payload):
        """Delivers a payload that the node must accept."""
        response = self.post(self.webhook(payload))
        assert response.status == 200, f"the {self.service} webhook got {response}"
        return response

    def write(self, text):
        return self.deliver(self.text(text))

    def store(self, content):
        """Stores a file and returns its ID."""
        media_id = str(next(NUMBERS))
        self.media[media_id] = content
        return media_id

    def media_url(self, media_id):
        return f"{self.url}/media/{media_id}"

    def download(self, media_id):
        return self.on_download(media_id) or Reply(200, self.media[media_id])

    def respond(self, request):
        """Answers a `harness.Request`. An error while handling it is recorded in `violations`."""
        try:
            reply = self.handle(ApiRequest(request))
        except Exception:
            self.violations.append(f"{request.method} {request.target}\n{traceback.format_exc(limit=-2)}")
            return Reply(400, {"message": "the simulated service rejects this request"})
        if isinstance(reply.body, bytes):
            return replace(reply, headers={"Content-Type": "application/octet-stream"} | reply.headers)
        return reply

    def handle(self, request):
        self.requests.append(request)
        if refusal := self.authenticate(request):
            return refusal
        if request.path.startswith("/media/"):
            return self.download(request.path.split("/")[2])
        if not (message := self.read(request)):
            reply = self.answer(request)
            assert reply, "the service has no such endpoint"
            return reply
        message.request = request
        assert message.kind != "text" or 0 < self.length(message.content) <= self.text_max, (
            f"a text of length {self.length(message.content)}"
        )
        assert len(message.choices) <= self.choices_max, message.choices
        if self.uses_sdk:
            self.verify_message(message)
        return self.on_send(message) or self.accept(message)

    def accept(self, message):
        """Shows a message to the customer, and returns the response that confirms it."""
        self.sent.append(message)
        return self.confirm(message)

    def throttle(self):
        """Returns the response to a request that exceeds the rate limit."""
        return Reply(429, {"message": "Too Many Requests"}, {"Retry-After": "1"})

    def refuse(self, reply, attempts=(1,)):
        """Answers the given attempts to send, counted from 1, with `reply`."""
        count = itertools.count(1)
        self.on_send = lambda _: reply if next(count) in attempts else None

    def texts(self):
        return [message.content for message in self.sent if message.kind == "text"]

    def challenge(self, query):
        """Asks the webhook URL to prove that it belongs to the account, and returns the `Response`."""
        return self.post(Webhook(b"", query=query, method="GET"))

    def verify_webhook(self, webhook):
        """Does nothing for a service whose SDK cannot read webhooks."""

    def verify_message(self, message):
        """Does nothing for a service without an SDK."""
