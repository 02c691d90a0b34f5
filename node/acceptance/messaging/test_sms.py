"""Tests SMS through the Kannel gateway and a simulated SMPP 3.4 carrier.

The tests share a cluster. The first one kills a node, so the second runs on the remaining two.

Requires the Debian package kannel, and smpp34 from PyPI.
"""

import asyncio
import re
import socket
import subprocess
import threading
import time

import pytest
import smpp34

from harness import ROOT, ContactCenter, note, sample_account, until

CUSTOMER = "819000000001"
WEBHOOK_SECRET, PASSWORD = "the-gateway-secret", "the-kannel-password"
KANNEL = """group = core
admin-port = {admin}
admin-port-ssl = false
admin-password = x
admin-allow-ip = "127.0.0.1"
admin-interface = 127.0.0.1
smsbox-port = {smsbox}
smsbox-interface = 127.0.0.1
box-allow-ip = "127.0.0.1"
box-deny-ip = "*.*.*.*"
sms-combine-concatenated-mo-timeout = 1
access-log = "access.log"

group = smsc
smsc = smpp
smsc-id = carrier
host = 127.0.0.1
port = {carrier}
transceiver-mode = true
smsc-username = kaiwa
smsc-password = secret
system-type = VMA

group = smsbox
bearerbox-host = 127.0.0.1
sendsms-port = {sendsms}
sendsms-interface = 127.0.0.1
global-sender = 110
http-request-retry = 30
http-queue-delay = 1

group = sendsms-user
username = kaiwa
password = {password}
concatenation = false

group = sms-service
keyword = default
catch-all = true
max-messages = 0
get-url = "{get_url}"
"""


class Carrier:
    """An SMPP server that accepts outbound messages, sends delivery receipts and delivers customer messages."""

    def __init__(self, port, access_log):
        self.sent, self.gateway, self.access_log = [], None, access_log
        self.refuses = 0  # the number of upcoming segments to reject
        self.holds_receipts = False
        self.loop = asyncio.new_event_loop()
        self.server = smpp34.Server("127.0.0.1", port)
        threading.Thread(target=self.loop.run_until_complete, args=(self.serve(),), daemon=True).start()

    async def serve(self):
        await self.server.start()
        while True:
            event = await self.server.next()
            if hasattr(event, "deliver_sm"):
                self.gateway = event
            elif hasattr(event, "short_message") and self.refuses:
                self.refuses -= 1
                event.reject(0x0B)  # invalid destination address, a permanent error
            elif hasattr(event, "short_message"):
                self.sent.append((event.short_message, event.data_coding, event.destination_addr))
                number = f"{len(self.sent):08x}"
                event.accept(number)
                asyncio.ensure_future(self.delivered(number, event.destination_addr))

    async def delivered(self, number, customer):
        # A receipt can overtake the response that carries its ID, and Kannel drops receipts for unknown IDs.
        while self.holds_receipts or f"[FID:{number}]".encode() not in self.access_log.read_bytes():
            await asyncio.sleep(0.05)
        dlr = f"id:{number} sub:001 dlvrd:001 submit date:2612240000 done date:2612240000 stat:DELIVRD err:000 text:"
        await self.gateway.deliver_sm("110", dlr.encode(), source_addr=customer, esm_class=4)

    def write(self, text, number=CUSTOMER, part=None):
        """Delivers a customer's message. For a multipart message, `part` is `(segment number, segment count)`."""
        header = bytes([5, 0, 3, 9, part[1], part[0]]) if part else b""

        async def brought():
            await self.gateway.deliver_sm(
                "110",
                header + text.encode("utf-16-be"),
                source_addr=number,
                data_coding=8,
                esm_class=0x40 if part else 0,
            )

        asyncio.run_coroutine_threadsafe(brought(), self.loop).result(20)


class Gateway:
    """Runs Kannel between the nodes and the carrier."""

    def __init__(self, sandbox):
        self.sandbox, self.folder = sandbox, sandbox.folder
        names = ("admin", "smsbox", "sendsms", "carrier")
        self.ports = dict(zip(names, sandbox.free_ports(len(names)), strict=True))

    def resources(self):
        return sample_account(
            "kannel",
            webhook_secret=WEBHOOK_SECRET,
            password=PASSWORD,
            api_url=f"http://127.0.0.1:{self.ports['sendsms']}",
        )

    def start(self, cluster):
        self.carrier = Carrier(self.ports["carrier"], self.folder / "access.log")
        file = self.folder / "kannel.conf"
        get_url = re.search(r'get-url = "(.*)"', (ROOT / "ops/channels/kannel.toml").read_text())[1]
        get_url = (
            get_url.replace("https://YOUR-ADDRESS", cluster.url)
            .replace("ten_…", cluster.tenant)
            .replace("WEBHOOK-SECRET", WEBHOOK_SECRET)
        )
        file.write_text(KANNEL.format(**self.ports, get_url=get_url, password=PASSWORD))
        for box in ("bearerbox", "smsbox"):
            self.sandbox.spawn(box, box, "-v", "1", file, cwd=self.folder)
            until(f"{box} is up", lambda: self.answers("smsbox" if box == "bearerbox" else "sendsms"))
        until("the gateway is connected to the carrier", lambda: self.carrier.gateway)
        cluster.load(self.resources())
        return self

    def answers(self, port):
        try:
            socket.create_connection(("127.0.0.1", self.ports[port]), timeout=1).close()
        except OSError:
            return False
        return True

    def accepted(self):
        """Returns the messages that Kannel accepted for sending, in order, as its log shows them."""
        log = (self.folder / "smsbox.log").read_text(errors="replace")
        return re.findall(r"sendsms sender:.* msg:<(.*)>", log)

    def read(self):
        """Returns the messages on the customer's phone, with multipart messages reassembled."""
        whole, parts = [], {}
        for data, coding, _ in list(self.carrier.sent):
            header = data[: data[0] + 1] if data[:2] == b"\x05\x00" else b""
            text = data[len(header) :].decode("utf-16-be" if coding == 8 else "latin-1")
            if not header:
                whole.append(text)
                continue
            of = parts.setdefault(header[3], {})
            of[header[5]] = text
            if len(of) == header[4]:
                del parts[header[3]]
                whole.append("".join(of[number] for number in sorted(of)))
        return whole


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    cluster = ContactCenter(module_sandbox)
    for node in cluster.nodes:
        # Delivery reports must arrive even if the node that sent the message is gone.
        node.environment["KAIWA_AUTH__PUBLIC_URL"] = cluster.url
    return cluster.open("sms")


@pytest.fixture(scope="module")
def gateway(module_sandbox, cluster):
    return Gateway(module_sandbox).start(cluster)


def test_conversation_continues_through_a_failover(cluster, gateway):
    gateway.carrier.write("納期は？")
    conversation = cluster.accept()
    assert cluster.heard(conversation) == ["納期は？"]
    note("an SMS is queued and assigned: 納期は？")
    long = "明日の午後です。" * 20 + "😀"
    cluster.say(conversation, long)
    until("the reply reaches the phone", lambda: gateway.read() == [long])
    parts = len(gateway.carrier.sent)
    note(f"a reply of {len(long)} characters arrives in {parts} segments and is reassembled")
    until("the reply is marked as delivered", lambda: cluster.delivered(conversation))
    note("the agent sees that the reply was delivered")
    dead = cluster.kill_leader()
    note(f"killed the leader (node {dead})")
    texts = [f"message {number}" for number in range(5)]
    for number, text in enumerate(texts):
        gateway.carrier.write(text, ["819000000001", "09000000001", "+819000000001"][number % 3])
        cluster.say(conversation, f"to {text}")
    heard = until(
        "all inbound messages are received",
        lambda: len(cluster.heard(conversation)) > 5 and cluster.heard(conversation),
    )
    assert sorted(heard[1:]) == texts, heard
    until("all replies reach the phone", lambda: len(gateway.read()) > 5)
    replies = [f"to {text}" for text in texts]
    # Kannel can reorder what it has accepted (findings/kannel_sends_its_backlog_newest_first.sh),
    # so order is checked at its input.
    assert gateway.accepted()[parts:] == replies, gateway.accepted()
    assert sorted(gateway.read()[1:]) == replies, gateway.read()
    note("5 messages in three number formats and 5 replies each arrived once, in the same conversation")
    # Kannel forwards receipts concurrently. Holding the second one makes it certain to arrive after the rejection.
    gateway.carrier.refuses, gateway.carrier.holds_receipts = 1, True
    refused = cluster.say(conversation, "x" * 300)
    why = until("the rejected segment is reported to the agent", cluster.undelivered)
    gateway.carrier.holds_receipts = False
    until("the other segment is delivered", lambda: len(gateway.carrier.sent) > parts + 5)
    worded = f"id:{len(gateway.carrier.sent):08x} stat:DELIVRD err:000"
    gateway.carrier.write(worded)
    until("the message is received", lambda: worded in cluster.heard(conversation))
    note("a customer message that looks like a delivery receipt is treated as a message")
    for number, piece in enumerate(["The first half", "and the second"], 1):
        gateway.carrier.write(piece, part=(number, 2))
        until(
            "the gateway times out and forwards the segment",
            lambda: f"[Part {number} of 2] {piece}" in cluster.heard(conversation),
            90,
        )
    note("late segments of a multipart message join the same conversation")
    assert cluster.delivered(conversation) < refused
    note(f"a reply with one of two segments rejected stays marked as failed ({why})")


# Sending hours cannot include the last minute of a day, so choose a time zone in which it is morning.
MORNING_ZONE = "UTC" if time.gmtime().tm_hour < 12 else "Etc/GMT+12"
CAMPAIGN = f"""
[[customer_field]]
name = "offers"
type = "bool"
[[campaign]]
name = "reminder"
account = "sms"
text = "Good day, {{{{ name }}}}. Your parcel comes {{{{ when }}}}."
consent_field = "offers"
time_zone = "{MORNING_ZONE}"
start_time = "00:00"
end_time = "23:59"
queue = "support"
per_minute_max = 6000
"""


def test_campaign(cluster, gateway):
    """A campaign reaches the two of three recipients who consented. One replies to an agent, and one sends STOP."""
    cluster.load(gateway.resources() + CAMPAIGN)
    numbers = [f"+81900000010{number}" for number in range(3)]
    known = [
        {
            "customer": f"sms:{number}",
            "update": {"fields": {"offers": at < 2}, "add_addresses": [{"channel": "sms", "address": number}]},
        }
        for at, number in enumerate(numbers)
    ]
    cluster.up[0].ask("POST", f"/v1/admin/tenants/{cluster.tenant}/contacts", {"customers": known})
    people = cluster.folder / "people.csv"
    people.write_text(
        "address,name,when\n"
        + "".join(f"{number.replace('+81', '0')},Hana {at},tomorrow\n" for at, number in enumerate(numbers))
    )
    before = len(gateway.read())
    node = cluster.up[0]
    command = [node.kaiwa, "campaign", cluster.tenant, "reminder", people, "--admin", node.admin_url]
    sending = cluster.sandbox.spawn("campaign", *command, env=node.environment, stdout=subprocess.PIPE, text=True)
    # The campaign sends only while agents are available to handle the replies.
    until("the campaign has finished", lambda: cluster.ask("POST", "/v1/me/sign-in", {}) and sending.poll() is not None)
    summary = sending.communicate()[0].strip().splitlines()[-1]
    assert summary == "1 no_consent, 2 sent"
    until("both consenting recipients receive the message", lambda: len(gateway.read()) == before + 2)
    assert sorted(gateway.read()[before:]) == [f"Good day, Hana {at}. Your parcel comes tomorrow." for at in range(2)]
    gateway.carrier.write("STOP", numbers[1].lstrip("+"))
    gateway.carrier.write("来週がいいです", numbers[0].lstrip("+"))
    answered = cluster.accept()
    assert cluster.heard(answered) == ["来週がいいです"]

    def wants_none():
        found = cluster.ask("GET", f"/v1/contacts/{numbers[1].replace('+', 'sms:%2B')}")
        return found["fields"]["offers"] is False

    until("STOP withdraws the recipient's consent", wants_none)
