"""Whether text from any field of the API outlasts an erasure, or is readable on disk with a wrapping key.

The operations and their text fields come from the node's OpenAPI and AsyncAPI descriptions. A new field of a covered
operation gets a marker automatically. A new operation fails `test_every_text_field_is_covered` until a step of
`marked_data.Person` sends it, or a rule here says why it is not about a customer.

Settings and staff are not erased, and matter only for the wrapping key. Each of their text fields gets a marker too,
but the node refuses most of those, because they must be an expression or the name of another setting.

A scan of the disk finds only unencrypted copies. `erased_and_redacted_text_is_found_nowhere` checks that the keys of
the encrypted ones are destroyed.
"""

import base64
import ctypes
import re
import secrets
import time
from collections import defaultdict

import pytest

from harness import note, require, until, within
from security.crawler import Crawler
from security.description import Description
from security.marked_data import NOT_FREE_TEXT, PERSON, QUERY, WORKSPACE, Person, Workspace, reason_for
from security.markers import Markers, libzstd
from security.server import ERASURE_DEADLINE_S, Server

# Each crawl is more than a thousand requests to a debug build.
pytestmark = pytest.mark.timeout(1800)

SETTINGS_PERMISSION = re.compile(r"settings:|content:write|members:write|security:write|workforce:manage")
READS_CUSTOMERS = re.compile(r"(conversations|contacts|reports|events|audit):read|data:(export|erase)")
# Operations other than GET that only compute an answer.
QUERIES = re.compile(
    r"POST /v1/(articles/search|sms/segments|translations|voice-lines/.*/prompts)|FRAME (targets|watch|signal)"
)
# The remaining fields without a marker, as patterns for "OPERATION FIELD", and why they need none.
EXEMPT = {
    r".* Idempotency-Key": "one mechanism for all operations, which gets markers through the others",
    r"POST /v1/connections/send frames\[\].*": "the frames, which are covered on a WebSocket",
    r"DELETE @ \?confirm": "the tenant's name",
    r".*/push-subscription subscription\.(auth|p256dh)": "key material",
    r".*/push-devices (auth|p256dh)": "key material",
    r".*/push-devices endpoint": "issued by the push service of a member's browser",
    r"DELETE /v1/me/push-devices/.*": "an ID that kaiwa issues",
    r".*/(emails|entries/\{seq\}|scheduled-replies(/\{seq\})?) body.media_type": "one of two types",
    r".*/softphone sdp": "passed on to the bridge, which the voice suite runs",
    r".*/ivr speech": "audio",
    r".*/heartbeat .*": "the state of a bridge",
}
# The person's markers that no response shows even before the erasure, as patterns for their source, and why.
WRITE_ONLY = {
    r".*decline reason": "shown only on the agent's socket",
    r".*/integration/notes text": "sent to the integration",
    r".*/push-subscription .*": "a credential of the customer's device",
    r".*/(calls|voicemails) (call\.)?details\.headers\.\*|SMS ID|.* messages\[\]\.email_message_id": (
        "an ID or a header of the provider"
    ),
    r".*/ivr .*": "the input of a single turn",
}
# The operations that must show some of the person's markers before the erasure.
SHOW_THE_PERSON = (
    "GET @/export",
    "GET @/feed",
    "GET @/knowledge/articles/{name}/reasons",
    "GET @/knowledge/failed-searches",
    "GET /v1/contacts/{customer}/export",
    "GET /v1/conversations/{conversation}/ai-trace",
    "GET /v1/conversations/{conversation}/entries/{seq}/versions",
    "GET /v1/conversations/{conversation}/grants",
    "GET /v1/conversations/{conversation}/scheduled-replies",
    "GET /v1/me/notifications",
)


def kind_of(operation):
    """Returns whom the text of an operation is about: `PERSON`, `QUERY`, `WORKSPACE` or `None` for the cluster."""
    if operation.method == "GET" or QUERIES.fullmatch(operation.name):
        return QUERY
    if operation.permission == "operator":
        return None
    is_setting = SETTINGS_PERMISSION.search(operation.permission) or operation.tag in ("resources", "settings")
    return WORKSPACE if is_setting or operation.tag in ("accounts", "me", "workforce", "reports") else PERSON


def sources(found, markers):
    """Returns the places where `found` has any of `markers`, by marker."""
    places = defaultdict(list)
    for place, some in sorted(found.items()):
        for marker in some & markers:
            places[marker].append(place)
    return dict(sorted(places.items()))


def report(places):
    return "".join(f"\n{marker}: {', '.join(where)}" for marker, where in places.items())


class MarkedNode:
    """A node with a marked `person` and marked settings. `readable` has the markers that were on its disk, by file."""

    def __init__(self, sandbox, settings=""):
        self.server, self.markers = Server(sandbox, "default", settings), Markers()
        self.description, self.backups = Description(self.server.node), 0
        names = defaultdict(list)
        for name, operation in self.description.operations.items():
            if operation.method != "DELETE":
                names[kind_of(operation)].append(name)
        self.workspace = Workspace(self.server, self.description, self.markers)
        self.workspace.write_settings(names[WORKSPACE])
        note(f"{len(self.workspace.written)} fields of settings and staff have markers")
        self.readable = defaultdict(set)
        self.scan()
        self.person = Person(self.server, self.description, self.markers)
        self.person.use_every_feature(names[QUERY])
        note(f"{len(self.person.written)} fields have the person's markers")
        # The first scan sees the log, and the second one the snapshots that replace it.
        self.scan()
        written_at, shards = time.time(), self.server.data / "shards"
        self.person.tenant.close(self.person.tenant.start(self.person.tenant.customer("ken")))
        until(
            "a snapshot is taken",
            lambda: any(path.stat().st_mtime > written_at for path in shards.glob("[!0]*/snapshots")),
            ERASURE_DEADLINE_S,
        )
        self.scan(self.copies())
        until("the closed conversations are sealed", self.seal, 180, 5)
        self.person.chat_again()
        self.person.read_the_help_center()
        self.scan(self.copies())

    def seal(self):
        """Seals the conversations that have left memory. Returns whether only the open one is not in the archive."""
        self.server.node.run("archive", "seal")
        tenant = self.person.tenant
        sealed = tenant.admin("GET", "/disk-usage")["archived_conversations"]["records"]
        return sealed >= len(tenant.conversations()) - 1

    def scan(self, copies=None):
        for path, markers in (self.markers.in_folder(self.server.data) | (copies or {})).items():
            self.readable[path] |= markers

    def copies(self):
        """Returns the markers in each file of a new backup."""
        self.backups += 1
        folder = self.server.folder / f"backup-{self.backups}"
        self.server.node.run("backup", "create", folder)
        return {f"backup/{path}": markers for path, markers in self.markers.in_folder(folder).items()}

    def analytics(self):
        """Updates the analytics export, and returns the markers in each of its files."""
        folder = self.server.folder / "analytics"
        self.server.node.run("export", "parquet", "--tenant", self.person.tenant.name, folder)
        return {f"analytics/{path}": markers for path, markers in self.markers.in_folder(folder).items()}


@pytest.fixture(scope="module")
def marked(session_sandbox):
    with session_sandbox.child() as sandbox:
        yield MarkedNode(sandbox)


def test_every_text_field_is_covered(marked):
    """Each text field that can be about a customer has received a marker, unless a rule says why it needs none."""
    missing = [
        f"{name} {field}"
        for name, operation in marked.description.operations.items()
        if kind_of(operation) == PERSON
        for field in sorted(marked.description.fields(operation))
        if (name, field) not in marked.person.written
        and not (reason_for(NOT_FREE_TEXT, field) or reason_for(EXEMPT, f"{name} {field}"))
    ]
    assert not missing, "\n".join(missing)
    staff = {("POST @/invitations", "name"), ("POST @/invitations", "email"), ("PUT @/agents/{agent}", "name")}
    settings = {("PUT @/login", "issuer"), ("PUT @/login", "saml.metadata_xml")}
    staff |= {("PUT /v1/me/signature", "text")}
    settings |= {("POST /v1/tags", "name"), ("PUT @/resources/widget/{name}", "notice.*")}
    assert staff | settings <= marked.workspace.written


def test_the_scan_finds_markers_without_a_wrapping_key(marked):
    """The scan reads the search index, snapshots, rows and backups, or the other tests would prove little."""
    places = sources(marked.readable, marked.markers.of(PERSON, WORKSPACE))
    for source, prefix in (
        ("POST /v1/conversations/{conversation}/notes body.text", "search/"),
        ("POST /v1/conversations/{conversation}/notes body.text", "backup/"),
        ("POST @/invitations name", "shards/"),
        ("PUT @/resources/tag/{name} description", "rows/"),
        ("PUT @/resources/tag/{name} description", "backup/"),
    ):
        found = [place for marker in places if marker.source == source for place in places[marker]]
        assert any(place.startswith(prefix) for place in found), f"{source} is not in {prefix}, only in {found}"


def test_the_scan_decodes_zstd_base64_and_hex():
    """A node compresses its rows only when it has many, so the other tests do not exercise that decoder."""
    markers = Markers()
    text = " ".join(markers.word(PERSON, "test") for _ in range(100)).encode()
    zstd, size, frame = libzstd(), ctypes.c_size_t, ctypes.create_string_buffer(2 * len(text))
    length = zstd.ZSTD_compress(frame, size(len(frame)), text, size(len(text)), 3)
    for encoded in (frame.raw[:length], base64.b64encode(text), text.hex().encode()):
        assert not markers.in_text(encoded)
        assert markers.in_bytes(b"header " + encoded + b" trailer") == markers.of(PERSON)


def test_an_erasure_leaves_no_marker(marked):
    """No marker of an erased person is in a response, export, webhook, log or new backup, nor in time on the disk."""
    server, person, markers = marked.server, marked.person, marked.markers
    theirs, crawler = markers.of(PERSON, QUERY), Crawler(person)
    stored = markers.of(PERSON) & person.accepted
    require(all(crawler.search(markers.in_text(person.email.encode())).values()), "a search finds nothing")
    before = crawler.crawl() | {"earlier": crawler.glimpsed}
    note("read everything")
    empty = [name for name in SHOW_THE_PERSON if not before[name] & stored]
    require(not empty, f"{empty} have no marker")
    require(sources(person.retry(), stored), "no retry returns a marker")
    require(sources(marked.analytics(), markers.of(PERSON, WORKSPACE)), "the analytics export has no marker")
    unread = [
        name
        for name, operation in marked.description.operations.items()
        if operation.method == "GET" and READS_CUSTOMERS.search(operation.permission)
        # The tenant has no item of most kinds of settings.
        if crawler.statuses[name] <= {400, 422} and not re.search("/(resources|messaging-accounts)/", name)
    ]
    unseen = [one for one in sorted(stored - set().union(*before.values())) if not reason_for(WRITE_ONLY, one.source)]

    hook, first = "/hook/markers", person.tenant.admin("GET", "/feed")["events"][0]["id"]
    erased = server.call("DELETE", f"/v1/contacts/{person.id}", person.staff).require()
    crawler.values["number"].append(str(erased["number"]))

    def deliveries(skip):
        def is_complete():
            status = person.tenant.admin("GET", "/webhooks")["webhooks"][0]
            count = str(server.web.received(hook)[skip:]).count("conversation.erased")
            return count >= erased["conversations"] and not status["in_flight"]

        until("the webhook has caught up", is_complete, 120)
        return server.web.received(hook)[skip:]

    sent = deliveries(0)
    require(markers.in_text(str(sent).encode()) & stored, "the webhook got no marker")
    person.tenant.admin("POST", "/webhooks/hook/replay", {"after": first}).require()
    after = {"a webhook's replay": markers.in_bytes(str(deliveries(len(sent))).encode())}
    # The retries come first, so that the rest shows whether one of them has stored a marker again.
    after |= person.retry()
    after |= crawler.crawl() | crawler.search(stored) | marked.copies() | marked.analytics()
    after["the node's log"] = markers.in_bytes(server.log().encode())
    note("read everything again")
    within(ERASURE_DEADLINE_S, lambda: not sources(markers.in_folder(server.data), theirs), 2)
    left = sources(after | markers.in_folder(server.data), theirs)
    assert not left, report(left)
    assert not unread, f"the crawler sends no valid request for {unread}"
    assert not unseen, f"these could outlast an erasure unnoticed: {unseen}"
    assert not crawler.failures, "\n".join(crawler.failures)
    assert 200 in crawler.statuses["GET /v1/erasures/{number}"]


def test_a_wrapping_key_hides_every_marker(sandbox):
    """With a wrapping key, the data directory and a backup show no marker of a customer, a setting or the staff."""
    key = sandbox.folder / "wrapping.key"
    key.write_bytes(base64.b64encode(secrets.token_bytes(32)))
    key.chmod(0o600)
    marked = MarkedNode(sandbox, f'[encryption]\nwrapping_key = {{ file = "{key}" }}\n')
    for prefix in ("archive/", "backup/", "rows/", "search/", "shards/"):
        require(any(path.startswith(prefix) for path in marked.readable), f"nothing in {prefix} was scanned")
    readable = sources(marked.readable, marked.markers.of(PERSON, QUERY, WORKSPACE))
    assert not readable, report(readable)
