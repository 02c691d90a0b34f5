"""Runs one scenario for every messaging driver, all at once against a three-node cluster whose leader is killed.

Customers write, and their service repeats each webhook until it is acknowledged, and then once more. Agents reply,
while the service throttles, fails before and after accepting a message, and responds slowly. Then:

- Every inbound message and file appears once and in order.
- Every reply arrives once and in order, or its delivery is marked as unknown. That is allowed only if the service
  cannot deduplicate, and the reply met a server error or the failover.

The services' SDKs check the webhooks and the requests, as each module of `providers` describes. Requires the PyPI
packages that xtask/src/suites.rs lists, and the Debian packages prosody and openssl.
"""

import importlib
import itertools
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

import pytest

from harness import ContactCenter, Reply, note, until
from messaging.providers import WEBHOOK_PROVIDERS
from messaging.providers.base import LATITUDE, LONGITUDE, Message, picture
from messaging.providers.xmpp import Xmpp
from messaging.shop import CHANNELS

DEADLINE_S = 180
SLOW_S = 2
# These take seconds to import, which must not delay a request.
SLOW_IMPORTS = [
    "aiogram",
    "linebot.v3.messaging",
    "linebot.v3.webhook",
    "xdk.schemas",
    "pywa",
    "facebook_business.adobjects.page",
    "twilio.rest.api",
]
# The kind of each reply in a round, and the fault that its first attempt meets. In a long reply, the second part does.
ROUND = [
    ("text", None),
    ("text", "throttle"),
    ("long", "throttle"),
    ("text", "fail_before"),
    ("file", "throttle"),
    ("text", "fail_after"),
    ("text", "slow"),
    ("long", "fail_after"),
    ("text", "unavailable"),
    ("file", "fail_after"),
    ("text", None),
]
# After these, the node cannot know whether the service accepted the message.
AMBIGUOUS = {"fail_before", "fail_after", "failover"}


def squeeze(text):
    """Removes white space, which services and the splitting of long replies may change."""
    return "".join(text.split())


@dataclass
class AgentReply:
    content: str | bytes
    fault: str | None
    # The number of parts that are sent before the fault.
    parts_before: int = 0
    seq: int = 0
    has_met_fault: bool = False

    def includes(self, message):
        """Returns whether `message` is a part of this reply. Every word of a text contains the number of its reply."""
        if isinstance(self.content, bytes):
            return message.kind == "file" and message.download() == self.content
        return message.kind == "text" and squeeze(message.content) in squeeze(self.content) and len(message.content) > 8


class Dialog:
    """The conversation between the agent and the customer of one provider."""

    def __init__(self, cluster, provider):
        self.cluster, self.provider, self.conversation = cluster, provider, None
        self.written, self.photos, self.replies = [], [], []
        self.numbers, self.download_attempts = itertools.count(1), itertools.count()
        self.is_holding, self.is_released = threading.Event(), threading.Event()

    def wait(self, what, look):
        def checked():
            assert not self.provider.violations, self.provider.violations[0]
            return look()

        return until(what, checked, DEADLINE_S)

    def entries(self, kind):
        return [
            entry["content"] | {"seq": entry["seq"]}
            for entry in self.cluster.entries(self.conversation)
            if entry["content"]["kind"] == kind
        ]

    def deliver(self, payload):
        """Delivers a message as services do: until it is acknowledged, and again as if the acknowledgment was lost."""

        def is_acknowledged():
            with suppress(OSError):
                response = self.provider.post(self.provider.webhook(payload))
                assert response.status == 200 or response.status == 429 or response.status >= 500, response
                return response.status == 200
            return False

        if isinstance(self.provider, Xmpp):
            self.provider.deliver(payload)
            return
        for _ in range(2):
            self.wait("the webhook is acknowledged", is_acknowledged)

    def write(self, text):
        self.written.append(text)
        self.deliver(self.provider.text(text))

    def write_some(self):
        self.write(f"message {next(self.numbers)}")
        if hasattr(self.provider, "image") and len(self.written) % 4 == 0:
            self.photos.append(picture())
            self.written.append("[image]")
            self.deliver(self.provider.image(self.photos[-1]))

    def exchange(self, send):
        """Calls `send`, waits until the node has sent everything, and returns the messages that the customer got."""
        count = len(self.provider.sent)
        send()
        self.wait_until_sent(
            max(
                entry["seq"]
                for kind in ("message", "file")
                for entry in self.entries(kind)
                if entry["author"]["role"] == "agent"
            )
        )
        assert not self.entries("undelivered")
        return self.wait("the customer has the reply", lambda: self.provider.sent[count:])

    def wait_until_sent(self, seq):
        def is_done():
            return self.cluster.delivered(self.conversation, "provider") >= seq or any(
                entry["of"] == seq for entry in self.entries("undelivered")
            )

        self.wait("the reply is marked as sent", is_done)

    def say(self, text, **more):
        return self.exchange(lambda: self.cluster.say(self.conversation, text, **more))

    def send_file(self, content):
        """Uploads a file as the agent, and returns its sequence number."""

        def uploads():
            return {entry["seq"] for entry in self.entries("file") if entry["author"]["role"] == "agent"}

        before = uploads()
        # A retry after a short timeout could upload the file twice.
        self.cluster.ask(
            "POST", f"/v1/conversations/{self.conversation}/files?name=lid.png", content, seconds=DEADLINE_S
        )
        added = uploads() - before
        assert len(added) == 1, f"one upload added the entries {added}"
        return added.pop()

    def hears(self, payload, what):
        count = len(self.cluster.heard(self.conversation))
        self.deliver(payload)
        (text,) = self.wait("the agent has the message", lambda: self.cluster.heard(self.conversation)[count:])
        assert re.search(what, text), text
        self.written.append(text)

    def check_content(self):
        """Sends each kind of content in both directions. What a service cannot show must arrive as text."""
        provider, photo = self.provider, picture()
        (question,) = self.say("どちらですか？", choices=["Blue", "Red"])
        assert question.to == provider.customer
        if provider.choices_max:
            assert (question.content, question.choices) == ("どちらですか？", ["Blue", "Red"])
            self.hears(provider.choice("Red"), "^Red$")
        else:
            assert re.fullmatch("どちらですか？.*Blue.*Red.*", question.content, re.DOTALL), question

        parts = self.exchange(lambda: self.send_file(photo))
        if "file" not in provider.shows:
            parts = [
                Message(provider.customer, "file", re.search(r"http://\S+", "".join(part.content for part in parts))[0])
            ]
        assert [(part.kind, part.download()) for part in parts] == [("file", photo)], parts

        parts = self.say("Our shop", place=f"{LATITUDE}, {LONGITUDE}")
        if "location" in provider.shows:
            assert (parts[-1].kind, parts[-1].content) == ("location", (LATITUDE, LONGITUDE))
            assert any(b"Our shop" in part.request.body for part in parts), parts
        else:
            assert re.fullmatch(
                f"Our shop.*{LATITUDE}.*{LONGITUDE}.*", "".join(part.content for part in parts), re.DOTALL
            ), parts
        if hasattr(provider, "location"):
            self.hears(provider.location(), f"{LATITUDE}, ?{LONGITUDE}")

        parts = self.say(
            "Thank you!", sticker={kind.service: kind.sticker_id for kind in WEBHOOK_PROVIDERS if kind.sticker_id}
        )
        expected = [("text", "Thank you!")] + [("sticker", provider.sticker_id)] * bool(provider.sticker_id)
        assert [(part.kind, part.content) for part in parts] == expected
        if provider.sticker_id:
            stored = set(provider.media)
            sticker = provider.sticker()
            self.photos += [provider.media[media_id] for media_id in set(provider.media) - stored]
            self.hears(sticker, "(?i)sticker|👍|OK")

    def begin_faults(self):
        self.first_message = len(self.provider.sent)
        self.provider.on_send, self.provider.on_download = self.on_send, self.on_download

    def on_download(self, _):
        match next(self.download_attempts) % 5:
            case 0:
                return Reply(429, headers={"Retry-After": "1"})
            case 2:
                return Reply(500)
            case 3:
                time.sleep(SLOW_S)
        return None

    def on_send(self, message):
        reply = next((reply for reply in self.replies if not reply.has_met_fault and reply.includes(message)), None)
        if not reply:
            return None
        if reply.parts_before:
            reply.parts_before -= 1
            return None
        reply.has_met_fault = True
        match reply.fault:
            case "throttle":
                return self.provider.throttle()
            case "unavailable":
                return Reply(503, b"Service Unavailable")
            case "fail_before":
                return Reply(502, b"Bad Gateway")
            case "fail_after":
                self.provider.accept(message)
                return Reply(500, b"Internal Server Error")
            case "slow":
                time.sleep(SLOW_S)
            case "failover" if not self.is_holding.is_set():
                response = self.provider.accept(message)
                self.is_holding.set()
                self.is_released.wait(DEADLINE_S)
                return response
        return None

    def reply(self, kind, fault):
        number, is_long = next(self.numbers), kind == "long"
        if kind == "file" and "file" in self.provider.shows:
            reply = AgentReply(picture(), fault)
            self.replies.append(reply)
            reply.seq = self.send_file(reply.content)
        else:
            # Each word takes 9 characters.
            words = self.provider.text_max * 5 // 4 // 9 + 5 if is_long else 2
            reply = AgentReply(
                " ".join(f"r{number:02}w{word:04}" for word in range(words)), fault, parts_before=int(is_long)
            )
            self.replies.append(reply)
            reply.seq = self.cluster.say(self.conversation, reply.content)

    def play_round(self):
        for kind, fault in ROUND:
            self.write_some()
            # A real server has no hooks for faults.
            self.reply(kind, None if isinstance(self.provider, Xmpp) else fault)
        self.wait_until_sent(self.replies[-1].seq)

    def hold_a_reply(self):
        """Returns when the service has accepted a reply, but has not responded yet."""
        self.reply("text", "failover")
        self.wait("the service has the reply", lambda: self.is_holding.is_set() or isinstance(self.provider, Xmpp))

    def play_failover(self):
        for _ in range(5):
            self.write_some()
            self.reply("text", "failover")
        self.wait_until_sent(self.replies[-1].seq)

    def check_inbound(self):
        self.wait("the agent has all messages", lambda: len(self.cluster.heard(self.conversation)) >= len(self.written))
        assert self.cluster.heard(self.conversation) == self.written

        def customer_files():
            assert not self.entries("download_failed")
            return [entry for entry in self.entries("file") if entry["author"]["role"] == "customer"]

        self.wait("the agent has all files", lambda: len(customer_files()) >= len(self.photos))
        # A file can overtake one that waits for a retry. The inbox shows each at the place of its message.
        contents = dict(
            zip((entry["file"] for entry in customer_files()), self.cluster.files(self.conversation), strict=True)
        )
        assert len(customer_files()) == len(self.photos)
        assert [
            contents[file] for entry in self.entries("channel_event") for file in entry.get("files", [])
        ] == self.photos

    def check_outbound(self):
        """Matches the customer's received messages with the replies, in order. Returns the number marked as unknown."""
        self.wait("the customer has the last reply", lambda: self.replies[-1].includes(self.provider.sent[-1]))
        marks = {entry["of"]: entry for entry in self.entries("undelivered")}
        messages = self.provider.sent[self.first_message :]
        assert {message.to for message in messages} == {self.provider.customer}
        for reply in self.replies:
            is_file = isinstance(reply.content, bytes)
            missing = reply.content if is_file else squeeze(reply.content)
            while missing and messages and messages[0].kind == ("file" if is_file else "text"):
                part = messages[0].download() if is_file else squeeze(messages[0].content)
                if not missing.startswith(part):
                    break
                missing, messages = missing[len(part) :], messages[1:]
            described = f"reply {reply.seq} ({reply.content[:17]!r}, fault: {reply.fault})"
            assert reply.has_met_fault or reply.fault in (None, "failover"), f"{described} did not meet its fault"
            if reply.seq in marks:
                is_allowed = (
                    marks[reply.seq].get("unconfirmed") and reply.fault in AMBIGUOUS and not self.provider.deduplicates
                )
                assert is_allowed, f"{described} is marked with {marks[reply.seq]}"
            else:
                assert not missing, (
                    f"{described} is incomplete or out of order; the next message is {str(messages[:1])[:200]}"
                )
        assert not messages, f"a duplicate: {str(messages[0])[:200]}"
        return len(marks)


@pytest.fixture
def dialogs(sandbox):
    """A `Dialog` for each service, on one cluster."""
    for module in SLOW_IMPORTS:
        importlib.import_module(module)
    xmpp = Xmpp(sandbox)
    providers = {kind.service: kind(sandbox, uses_sdk=True) for kind in WEBHOOK_PROVIDERS} | {"xmpp": xmpp}
    providers["whatsapp"].hide_number()
    sandbox.tolerate_overload()
    cluster = ContactCenter(sandbox)
    for node in cluster.nodes:
        # Webhook URLs and links to files must outlive the node that is killed.
        node.environment |= {"KAIWA_NODE__API_ADVERTISE": cluster.url, "SSL_CERT_FILE": str(xmpp.authority)}
    cluster.open(*CHANNELS, "xmpp")
    for provider in providers.values():
        provider.connect(cluster.url, cluster.tenant)
    cluster.load("".join(provider.account() for provider in providers.values()))
    return {service: Dialog(cluster, provider) for service, provider in providers.items()}


@pytest.mark.timeout(3600)
def test_every_driver_through_faults_and_a_failover(dialogs):
    cluster = dialogs["xmpp"].cluster

    def all_do(step):
        """Runs a step in all dialogs at once, and returns the results. Reports every failure before it raises one."""
        with ThreadPoolExecutor(len(dialogs)) as pool:
            results = {service: pool.submit(step, dialog) for service, dialog in dialogs.items()}
        for service, result in results.items():
            if result.exception():
                note(f"FAIL {service}: {result.exception()!r}")
        return {service: result.result() for service, result in results.items()}

    all_do(lambda dialog: dialog.write(f"納期は？ {dialog.provider.service}"))
    for _ in dialogs:
        conversation = cluster.accept()
        dialogs[cluster.heard(conversation)[0].split()[1]].conversation = conversation
    all_do(Dialog.check_content)
    note(f"{len(dialogs)} services: choices, files, locations and stickers arrive")
    note("the SDKs accept every webhook and request")

    all_do(Dialog.begin_faults)
    all_do(Dialog.play_round)
    note("played a round with 429, 5xx and slow responses")
    with ThreadPoolExecutor() as pool:
        with dialogs["xmpp"].provider.frozen():
            all_do(Dialog.hold_a_reply)
            failover = pool.submit(all_do, Dialog.play_failover)
            note(f"killed the leader (node {cluster.kill_leader()}) with a reply in flight on every service")
        for dialog in dialogs.values():
            dialog.is_released.set()
        failover.result()
    all_do(Dialog.play_round)
    note("played another round on the remaining nodes")

    all_do(Dialog.check_inbound)
    for service, unknown in all_do(Dialog.check_outbound).items():
        dialog = dialogs[service]
        inbound = f"{len(dialog.written)} messages and {len(dialog.photos)} files arrived once and in order"
        note(f"{service}: {inbound}")
        note(f"{service}: none of {len(dialog.replies)} replies was lost or repeated; {unknown} are marked as unknown")
    check_group(cluster, dialogs["line"], dialogs["slack"], dialogs["telegram"])
    note("a buyer on LINE, a seller on Slack and a driver on Telegram receive each other's messages")


def check_group(cluster, buyer, seller, driver):
    def receive(pattern, *dialogs):
        for dialog in dialogs:
            dialog.wait(
                f"{dialog.provider.service} receives {pattern}",
                lambda: re.fullmatch(pattern, dialog.provider.texts()[-1]),
            )

    for name, dialog in (("seller", seller), ("driver", driver)):
        participant = {"name": name, "at": {"account": dialog.provider.name, "address": dialog.provider.customer}}
        cluster.ask("POST", f"/v1/conversations/{buyer.conversation}/external-participants", participant)
    # Each participant also has their own conversation. Their replies go to the conversation that last wrote to them.
    cluster.say(buyer.conversation, "Where is the parcel?")
    receive(r"Where is the parcel\?", buyer, seller, driver)
    driver.write("I am at the door")
    receive("driver: I am at the door", buyer, seller)
    buyer.write("Coming!")
    receive(".*: Coming!", seller, driver)
    cluster.say(buyer.conversation, "Thank you all.")
    receive(r"Thank you all\.", buyer, seller, driver)
    assert [entry["author"]["role"] for entry in buyer.entries("message")][-3:] == ["external", "customer", "agent"]
