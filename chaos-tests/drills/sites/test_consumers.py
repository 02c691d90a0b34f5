"""What clients, integrations and channels see of a promotion that loses the end of the log."""

import base64
import json
import re
import secrets
import smtplib
import time

import pytest

from drills.sites.deployment import Customer, eventually
from drills.sites.wan import CLIENTS
from harness import AGENT, PICTURE, FakeServer, MailServer, Reply, request

pytestmark = pytest.mark.isolated

CHANNELS = """
[[secret]]
name = "hook"
value = "whsec_{secret}"
[[webhook]]
name = "crm"
url = "http://{host}:{hook}/"
secrets = ["hook"]
types = ["conversation.message"]
[[channel]]
name = "mail"
channel = "email"
[channel.email]
address = "help@shop.example"
name = "The shop"
smtp = "smtp://{host}:{smtp}"
"""


class Selective:
    """A mixin that drops and counts the connection `attempts` of the host `refused`, so that it keeps retrying."""

    refused, attempts = None, 0

    def verify_request(self, _, peer):
        self.attempts += peer[0] == self.refused
        return peer[0] != self.refused


class Mail(Selective, MailServer):
    pass


class Receiver(Selective, FakeServer):
    @property
    def events(self):
        return [request.text for request in self.requests]


class Bucket(FakeServer):
    """An object store that keeps only the names of its objects."""

    def __init__(self, sandbox):
        self.objects = set()
        super().__init__(sandbox, host=CLIENTS)

    def respond(self, request):
        match request.method:
            case "PUT":
                self.objects.add(request.target)
                return Reply(headers={"ETag": '"1"'})
            case "DELETE":
                self.objects.discard(request.target)
                return Reply(204)
        return Reply(501)


def texts(link):
    return [
        frame["content"]["body"]["text"]
        for frame in link.frames
        if frame["type"] == "entry" and frame["content"]["kind"] == "message"
    ]


@pytest.mark.deployment(witness=False, size=1)
def test_cursors_and_search(deployment):
    """Reused sequence numbers hide nothing from a WebSocket or a feed reader. A rejoined node drops the lost writes."""
    (east,), (west,) = deployment.east, deployment.west
    customer, feed = Customer(deployment), f"/v1/admin/tenants/{deployment.tenant}/feed"
    staff = deployment.token("agent", AGENT)

    def finds(word):
        return customer.conversation in json.dumps(
            eventually("a search", lambda: east.get(f"/v1/search?text={word}", staff))
        )

    customer.say("kept")
    kept = east.ask("GET", feed)
    deployment.wait_replicated()
    deployment.wan.cut("east")
    customer.say("walrus")
    eventually("the old site indexes the message", lambda: finds("walrus"))
    lost = east.ask("GET", f"{feed}?after={kept['next']}")
    with east.connect(customer.token) as link:
        eventually("the transcript", lambda: texts(link) == ["kept", "walrus"])
        seq = max(frame["seq"] for frame in link.frames if frame["type"] == "entry")
        resume = {"conversations": {customer.conversation: seq}, "timeline": link.frames[0]["timeline"]}
    # A clean stop makes the index durable.
    east.stop()
    deployment.promote("west", "--confirm-down")
    for text in ["pelican", "two", "three"]:
        customer.say(text)

    with west.connect(customer.token, resume=resume) as link:
        eventually("the transcript", lambda: "three" in texts(link))
        assert texts(link) == ["kept", "pelican", "two", "three"] and link.frames[0]["timeline"] == 1, link.frames
    refusal = west.try_call("GET", f"{feed}?after={lost['next']}")
    assert refusal.status == 410, refusal
    new = west.ask("GET", f"{feed}?after={re.search('resume after `(.*)`', refusal.json['detail'])[1]}")["events"]
    assert "pelican" in json.dumps(new) and '"kept"' not in json.dumps(new), new
    assert not {event["id"] for event in new} & {event["id"] for event in lost["events"]}
    assert new[0] in west.ask("GET", f"{feed}?after={kept['next']}")["events"]
    assert west.ask("GET", feed)["events"][: len(kept["events"])] == kept["events"]

    deployment.rejoin("west")
    eventually("the rejoined node indexes the new message", lambda: finds("pelican"))
    assert not finds("walrus")
    assert new[0] in east.ask("GET", feed)["events"]


@pytest.mark.deployment(witness=False, size=1)
def test_conversation_numbers_are_not_reused(deployment):
    """The promoted site does not repeat the numbers of lost conversations, and a rejoined node agrees with it."""
    (east,), (west,) = deployment.east, deployment.west
    conversations = f"/v1/admin/tenants/{deployment.tenant}/conversations"

    def number_of(conversation, node):
        return eventually("the conversation", lambda: node.get(f"{conversations}/{conversation}"))["number"]

    def start_conversations(node):
        """Starts three conversations, and returns their numbers by ID."""
        numbers = {}
        for _ in range(3):
            customer.nodes, customer.token = [node], deployment.token("customer", secrets.token_hex(4))
            conversation = customer.post("/v1/conversations", {"channel": "web_chat"})["receipt"]["conversation"]
            numbers[conversation] = number_of(conversation, node)
        return numbers

    customer = Customer(deployment)
    kept = start_conversations(east)
    deployment.wait_replicated()
    deployment.wan.cut("east")
    lost = start_conversations(east)
    deployment.kill("east")
    deployment.promote("west", "--confirm-down")
    new = start_conversations(west)

    assert all(west.try_call("GET", f"{conversations}/{conversation}").status == 404 for conversation in lost)
    issued = [*kept.values(), *lost.values(), *new.values()]
    assert issued == sorted(set(issued)), (kept, lost, new)
    deployment.rejoin("west")
    for node in deployment.nodes:
        assert {conversation: number_of(conversation, node) for conversation in kept | new} == kept | new


@pytest.mark.deployment(size=1)
def test_channels_follow(sandbox, deployment):
    """An isolated site stops calling webhooks and sending or accepting email. The new site takes over."""
    (east,), (west,) = deployment.east, deployment.west
    hook, mail = Receiver(sandbox, host=CLIENTS), Mail(sandbox, host=CLIENTS)
    staff = deployment.token("agent", AGENT)
    deployment.load(
        CHANNELS.format(
            host=CLIENTS, hook=hook.port, smtp=mail.port, secret=base64.b64encode(secrets.token_bytes(32)).decode()
        )
    )

    def deliver(node, text):
        headers = (
            f"From: ann@example.org\r\nTo: help@shop.example\r\nSubject: {text}\r\nMessage-ID: <{text}@example.org>\r\n"
        )
        with smtplib.LMTP(node.host, node.lmtp_port, "mx.example") as lmtp:
            try:
                lmtp.sendmail("ann@example.org", "help@shop.example", f"{headers}\r\n{text}\r\n")
            except smtplib.SMTPRecipientsRefused as refusal:
                return refusal.recipients["help@shop.example"][0]
            except smtplib.SMTPResponseException as refusal:
                return refusal.smtp_code
        return 250

    def assigned():
        east.try_call("POST", "/v1/me/sign-in", staff, {})
        return [
            one["conversation"]
            for one in east.get("/v1/me", staff).get("conversations", [])
            if one["phase"] == "assigned"
        ]

    eventually("the standby accepts email too", lambda: deliver(west, "question") == 250)
    path = f"/v1/conversations/{eventually('the assignment', assigned)[0]}/messages"
    eventually("the webhook works", lambda: hook.events)
    link = sandbox.enter_context(east.connect(staff))
    hook.refused = mail.refused = east.host
    east.try_call("POST", path, staff, {"body": {"text": "pending reply"}}).require()
    eventually("the old site tries to send", lambda: hook.attempts and mail.attempts)
    deployment.wait_replicated()
    deployment.wan.cut("east")
    deployment.promote("west")
    attempts, promoted = (hook.attempts, mail.attempts), time.monotonic()

    assert 400 <= deliver(east, "another") < 500, "the mail server must retry, not bounce"
    eventually("the new site accepts the email", lambda: deliver(west, "another") == 250)
    eventually(
        "the client is sent to the new site",
        lambda: any(frame["type"] == "drain" and west.host in frame["url"] for frame in link.frames),
    )
    eventually("the new site calls the webhook", lambda: "pending reply" in "".join(hook.events))
    # An email that the log lists as in flight may have been sent, so it is reported instead of repeated.
    eventually(
        "the reply is sent or reported",
        lambda: mail.emails or "undelivered" in json.dumps(west.get(path.replace("messages", "entries"), staff)),
    )
    west.try_call("POST", path, staff, {"body": {"text": "new reply"}}).require()
    eventually("the new site sends email", lambda: "new reply" in mail.text_to("ann@example.org"))
    eventually("the webhook gets the new reply", lambda: "new reply" in "".join(hook.events))
    for event in hook.events:
        assert json.loads(event).get("timeline") == (1 if "new reply" in event or "another" in event else None), event
    # Longer than the backoff of both senders at this point.
    time.sleep(max(0, promoted + 40 - time.monotonic()))
    assert (hook.attempts, mail.attempts) == attempts

    deployment.wan.heal()
    eventually("the old site is fenced", lambda: east.sites()["role"] == "fenced")
    east.kill()
    deployment.repair()
    assert 400 <= deliver(east, "third") < 500, "a fenced node without metadata must not bounce email"
    assert east.try_call("GET", "/v1/me", staff).status == 503, "a fenced node must not sign users out"


@pytest.mark.deployment(witness=False, size=1)
def test_bucket_deletions_wait_for_the_standby(sandbox, deployment):
    """An erasure that the standby lacks deletes no attachment. After a promotion, none waits for the old site."""
    (east,), (west,), bucket = deployment.east, deployment.west, Bucket(sandbox)
    settings = {
        "BUCKET": "files",
        "ENDPOINT_URL": bucket.url,
        "ACCESS_KEY": "unused",
        "SECRET_KEY": "unused",
    }
    deployment.reconfigure(**{f"KAIWA_FILES__{name}": value for name, value in settings.items()})
    deployment.load('[[agent]]\nname = "sam"\nrole = "supervisor"\n')
    first, second, staff = Customer(deployment), Customer(deployment), deployment.token("supervisor", "sam")
    for customer in (first, second):
        customer.post(f"{customer.path}/files?name=dot.png", PICTURE)
        customer.post(f"{customer.path}/close", {})
    assert len(bucket.objects) == 2
    east.try_call("DELETE", first.path, staff).require()
    eventually("the replicated erasure deletes its attachment", lambda: len(bucket.objects) == 1)
    deployment.wan.cut("east")
    east.try_call("DELETE", second.path, staff).require()
    eventually("the deletion is postponed", lambda: "has not received the erasure" in east.log())
    east.kill()
    deployment.promote("west", "--confirm-down")
    eventually("the erasure is undone", lambda: west.get(second.path, staff))
    assert len(bucket.objects) == 1
    west.try_call("DELETE", second.path, staff).require()
    eventually("the repeated erasure deletes its attachment", lambda: not bucket.objects)


@pytest.mark.deployment(witness=False, size=1)
def test_archive_and_files(deployment):
    """A conversation that was archived just before the disaster, and its attachment, are at the standby."""
    (east,), (west,) = deployment.east, deployment.west
    deployment.load('[routing]\nevict_after = "1s"\n')
    customer = Customer(deployment)
    customer.say()
    customer.post(f"{customer.path}/files?name=dot.png", PICTURE)
    customer.post(f"{customer.path}/close", {})

    def objects(node):
        return {path.name for path in (node.data / "archive").rglob("*") if path.is_file()}

    eventually("the conversation is sealed", lambda: east.run("archive", "seal") and objects(east))
    assert objects(west) == objects(east)
    deployment.wait_replicated()
    deployment.kill("east")
    deployment.promote("west", "--confirm-down")
    customer.audit([west])
    (file,) = [
        entry["content"]["file"]
        for entry in west.get(f"{customer.path}/entries", customer.token)["entries"]
        if entry["content"]["kind"] == "file"
    ]
    link = west.try_call("GET", f"/v1/files/{file}/link", customer.token)["url"]
    assert request("GET", west.api_url + link).require().content == PICTURE
    deployment.rejoin("west")
    eventually("the rejoined node has the archive", lambda: objects(east) == objects(west))
