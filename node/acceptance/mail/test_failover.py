"""Sends many emails through Postfix to three nodes and answers each, while the leader is killed twice.

Each email must appear once with its files. Each reply must arrive once, or be marked as "delivery unknown" if it was in
flight during a failure. Requires root and the same mail servers as `test_real_servers.py`.
"""

import base64
import email.policy
import hashlib
import re
import smtplib
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from harness import ContactCenter, MailServer, note, until, within
from mail.servers import SHOP, Servers

WORKERS = 8
# How far customers may get ahead of the replies, so that both directions are busy until the end.
BACKLOG_MAX = 30
STALL_S = 120
RESTART_S = 600
# How long after a failure the new leader may mark a reply as "delivery unknown".
RECOVERY_S = 60


class Relay(Servers):
    """Postfix, delivering to one SMTP sink instead of thousands of mailboxes."""

    def __init__(self, sandbox):
        super().__init__(sandbox)
        self.sink = MailServer(sandbox, email.policy.compat32)
        self.transport = f"smtp:[127.0.0.1]:{self.sink.port}"

    def resources(self):
        return super().resources() + '[[agent]]\nname = "auditor"\nrole = "supervisor"\n'


def address(number):
    return f"customer{number}@customer.test"


def number_in(text):
    return int(re.search(r"customer(\d+)@", text)[1])


def attachment(number):
    """Every 20th attachment is too large for one command, so a failure can interrupt it."""
    return hashlib.shake_128(str(number).encode()).digest(500 if number % 20 else 200_000)


def question(number):
    return f"""From: {address(number)}
To: {SHOP}
Subject: Order {number}
Message-ID: <{number}@customer.test>
Content-Type: multipart/mixed; boundary=part

--part

Question {number}.
--part
Content-Type: application/octet-stream; name=order.bin
Content-Transfer-Encoding: base64

{base64.encodebytes(attachment(number)).decode()}
--part--
""".replace("\n", "\r\n").encode()


class Traffic:
    """The customers who write, and the agent who answers and closes each conversation."""

    def __init__(self, cluster, relay, total):
        self.cluster, self.relay, self.total = cluster, relay, total
        self.submitted, self.answered, self.stopped = 0, set(), threading.Event()
        # Retrying a request that is merely slow would add to the load.
        self.call = partial(cluster.ask, seconds=60)

    def write(self):
        with smtplib.SMTP("127.0.0.1", self.relay.smtp) as server:
            for number in range(self.total):
                while number - len(self.answered) >= BACKLOG_MAX:
                    if self.stopped.wait(0.1):
                        return
                server.sendmail(address(number), SHOP, question(number))
                self.submitted += 1

    def work(self):
        with ThreadPoolExecutor(WORKERS) as pool:
            while not self.stopped.wait(0.1):
                assigned = [view for view in self.call("GET", "/v1/me")["conversations"] if view["phase"] == "assigned"]
                if not assigned:
                    # An agent without a WebSocket is soon marked as disconnected.
                    self.call("POST", "/v1/me/sign-in", {})
                list(pool.map(self.answer, assigned))

    def answer(self, view):
        path, number = f"/v1/conversations/{view['conversation']}", number_in(view["customer"])
        assert number not in self.answered, (
            f"email {number} was assigned again: {self.cluster.entries(view['conversation'])}"
        )
        self.call(
            "POST", f"{path}/emails", {"to": [{"address": address(number)}], "body": {"text": f"Answer {number}."}}
        )
        self.call("POST", f"{path}/close", {})
        self.answered.add(number)


def exchange(cluster, relay, total):
    """Runs the traffic until every email is answered. Returns the Unix times at which the leader was killed."""
    traffic, kills = Traffic(cluster, relay, total), []
    with ThreadPoolExecutor() as pool:
        tasks = [pool.submit(traffic.write), pool.submit(traffic.work)]

        def answered():
            for task in tasks:
                if task.done():
                    task.result()
            return len(traffic.answered)

        def reach(count):
            while (before := answered()) < count:
                until("another email is answered", lambda: answered() > before, STALL_S)
            note(f"{traffic.submitted} submitted, {before} answered, {len(relay.sink.emails)} replies received")

        try:
            for tenth in range(1, 11):
                reach(total * tenth // 10)
                if tenth in (1, 2):
                    # A planned transfer must not interrupt any reply.
                    cluster.up[0].ask(
                        "POST", f"/v1/admin/cluster/shards/{cluster.shard}/leader", {"node": cluster.leader() % 3 + 1}
                    )
                    note("transferred leadership")
                if tenth in (3, 6):
                    kills.append(time.time())
                    leader = cluster.kill_leader()
                    note(f"killed the leader (node {leader})")
                    reach(min(total, answered() + 2 * WORKERS))
                    cluster.node(leader).start(wait=False).wait_live(RESTART_S)
        finally:
            traffic.stopped.set()
    return kills


def conversations(cluster, token, query=""):
    cursor = ""
    while cursor is not None:
        page = cluster.ask(
            "GET",
            f"/v1/conversations?limit=500&count=false{query}{cursor and f'&cursor={cursor}'}",
            token=token,
            seconds=60,
        )
        yield from page["conversations"]
        cursor = page.get("next_cursor")


def audit(cluster, token, view):
    """Checks one conversation's messages and files. Returns its `undelivered` entries."""
    number = number_in(view["customer"])
    entries = cluster.ask("GET", f"/v1/conversations/{view['conversation']}/entries", token=token, seconds=60)[
        "entries"
    ]
    contents = [entry["content"] for entry in entries]
    texts = [content["body"]["text"].strip() for content in contents if content["kind"] == "message"]
    assert texts == [f"Question {number}.", f"Answer {number}."], contents
    files = sorted((content["name"], content["file"]) for content in contents if content["kind"] == "file")
    assert [name for name, _ in files] == ["mail.eml", "order.bin"], contents
    original, attached = (
        cluster.nodes[number % 3].call("GET", f"/v1/files/{file}", token).require().content for _, file in files
    )
    assert attached == attachment(number) and original.endswith(question(number).partition(b"\r\n\r\n")[2]), (
        f"the files of email {number} differ"
    )
    return [entry for entry in entries if entry["content"]["kind"] == "undelivered"]


# A debug build can need hours. `STALL_S` ends a run that makes no progress.
@pytest.mark.timeout(12 * 3600)
def test_each_email_and_reply_arrives_once(sandbox, parameter):
    """`--set emails=N` changes the number of emails, which must be at least 300."""
    emails = parameter("emails", 10_000)
    sandbox.tolerate_overload()
    sandbox.lift_rate_limits()
    cluster = ContactCenter(sandbox).open("email")
    relay = Relay(sandbox).start(cluster)
    kills = exchange(cluster, relay, emails)
    token = cluster.token("supervisor", "auditor")
    # Duplicates can arrive after the last reply, so wait until the sink is quiet.
    count = len(relay.sink.emails)
    while within(10, lambda: len(relay.sink.emails) > count):
        count = len(relay.sink.emails)
    until("Postfix has delivered everything", relay.is_idle, STALL_S)
    views = sorted(conversations(cluster, token), key=lambda view: number_in(view["customer"]))
    assert [number_in(view["customer"]) for view in views] == list(range(emails)), (
        f"{len(views)} conversations for {emails} emails"
    )
    assert not list(conversations(cluster, token, "&quarantine=true"))
    with ThreadPoolExecutor(4) as pool:
        failures = list(pool.map(lambda view: audit(cluster, token, view), views))
    note(f"each of {emails} emails appears once, with identical files")

    received = Counter()
    for reply in relay.sink.emails:
        (number,) = map(number_in, reply.recipients)
        text = next(part for part in reply.walk() if part.get_content_type() == "text/plain").get_payload(decode=True)
        assert text.startswith(f"Answer {number}.".encode()) and reply["in-reply-to"] == f"<{number}@customer.test>", (
            reply.raw
        )
        received[number] += 1
    for number, entries in enumerate(failures):
        assert received[number] == 1 or (entries and not received[number]), (
            f"reply {number} arrived {received[number]} times"
        )
        for entry in entries:
            assert entry["content"].get("unconfirmed") and any(
                0 <= entry["at_ms"] / 1000 - kill < RECOVERY_S for kill in kills
            ), entry
    unknown = [number for number, entries in enumerate(failures) if entries]
    arrived = sum(received[number] for number in unknown)
    note(f"{len(received)} replies arrived, none twice")
    note(f'{len(unknown)} are marked as "delivery unknown", of which {arrived} arrived')
