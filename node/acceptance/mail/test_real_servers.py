"""Tests email with real servers. Postfix delivers to the nodes over LMTP, and replies arrive in a Dovecot mailbox.

The tests share a cluster. The first one kills a node, so the others run on the remaining two.

Requires root, dkimpy from PyPI, and the Debian packages postfix, dovecot-imapd, dovecot-lmtpd, dovecot-sieve and
vacation.
"""

import email
import email.header
import email.policy
import os
import smtplib
import time
from urllib.parse import quote

import pytest

from harness import PICTURE, ContactCenter, note, run, until, within
from mail.servers import CUSTOMER, FETCHED, REJECTING, SHOP, Servers

DOTTED = "taro..yamada.@customer.test"
ANSWERS = 5
ACKNOWLEDGMENTS_MAX = 5


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    return ContactCenter(module_sandbox).open("email", "web_chat")


@pytest.fixture(scope="module")
def servers(module_sandbox, cluster):
    return Servers(module_sandbox).start(cluster)


def first_line(message):
    return message.get_body(("plain",)).get_content().splitlines()[0].strip()


def test_threads_continue_through_a_failover(cluster, servers):
    servers.write("いつ届きますか？")
    conversation = cluster.accept()
    heard = cluster.heard(conversation)
    assert heard[0].strip() == "いつ届きますか？", heard
    note(f"an email is queued and assigned: {heard[0].strip()}")
    cluster.say(conversation, "明日です。")
    first = until("the reply is in the customer's mailbox", servers.inbox)[0]
    assert first["subject"] == "Re: 納期"
    note(f"the reply is in the customer's mailbox: {first['subject']}: {first_line(first)}")
    until("the reply is marked as sent", lambda: cluster.delivered(conversation, "provider"))
    dead = cluster.kill_leader()
    note(f"killed the leader (node {dead})")
    answers = [f"answer {number}" for number in range(ANSWERS)]
    for text in answers:
        servers.write(text, answers=first)
        cluster.say(conversation, f"to {text}")
    heard = until(
        "all inbound emails are received",
        lambda: len(cluster.heard(conversation)) > ANSWERS and cluster.heard(conversation),
    )
    assert sorted(text.strip() for text in heard[1:]) == answers, heard
    replies = until("all replies are in the mailbox", lambda: len(servers.inbox()) > ANSWERS and servers.inbox())
    texts = sorted(first_line(mail) for mail in replies[1:])
    assert texts == [f"to {text}" for text in answers]
    note(f"{ANSWERS} emails and {ANSWERS} replies sent during the failover each arrived once, in the same conversation")
    servers.write("And who is nobody?", subject="Another matter")
    other = cluster.accept()
    assert other != conversation
    note("an email in a new thread starts a new conversation")
    servers.write("This one.", answers=first, picture=PICTURE)
    until("the agent receives the customer's attachment", lambda: PICTURE in cluster.files(conversation))
    cluster.send_file(conversation, "lid.png", PICTURE)
    until(
        "the customer receives the agent's attachment",
        lambda: [part.get_content() for part in servers.inbox()[-1].iter_attachments()] == [PICTURE],
    )
    note("attachments work in both directions")
    for raw in servers.raw():
        assert servers.is_signed(raw), raw
    note("dkimpy verifies the DKIM signature of every reply")
    check_delayed_reply(cluster, servers, other)
    note("a delayed reply is sent even after its conversation can no longer be reopened")


def check_delayed_reply(cluster, servers, conversation):
    resources = servers.resources()
    cluster.load(resources.replace('channel = "email"', 'channel = "email"\npaused = true'))
    # The account finishes its in-flight work in the background.
    time.sleep(1)
    before = len(servers.raw())
    cluster.say(conversation, "Nobody is nobody.")
    cluster.ask("POST", f"/v1/conversations/{conversation}/close", {})
    # The queue's `reopen_window` must pass, and nothing may be sent meanwhile.
    time.sleep(3)
    assert len(servers.raw()) == before
    cluster.load(resources)
    until("the delayed reply is sent", lambda: b"Nobody is nobody." in servers.raw()[-1])


def test_dotted_address_and_long_subject(cluster, servers):
    """A signed reply reaches an address with misplaced dots, and preserves a long ISO-2022-JP subject."""
    subject = "先日注文した急須と湯呑みの納期および配送先の変更についてのお問い合わせ"
    with smtplib.SMTP("127.0.0.1", servers.smtp) as server:
        words = email.header.Header(subject, "iso-2022-jp").encode(linesep="\r\n")
        server.sendmail(CUSTOMER, SHOP, f"From: <{DOTTED}>\r\nSubject: {words}\r\n\r\nhello\r\n")
    cluster.say(cluster.accept(), "Good day.")
    (answer,) = until("the reply is in the customer's mailbox", lambda: servers.raw(DOTTED))
    assert email.message_from_bytes(answer, policy=email.policy.default)["subject"] == f"Re: {subject}", answer
    assert servers.is_signed(answer), answer


def test_bounce_is_reported_to_the_agent(cluster, servers):
    servers.write("Can you reach me?", sender="hana@gone.test")
    cluster.say(cluster.accept(), "We try.")
    why = until("the reply bounces", lambda: cluster.undelivered())
    assert "nobody lives here" in why


def test_email_is_fetched_over_imap(cluster, servers):
    servers.write("Where is my order?", to=FETCHED, subject="An order")
    assert [text.strip() for text in cluster.heard(cluster.accept())] == ["Where is my order?"]


def test_chat_continues_by_email(cluster, servers):
    """A chat continues by email after the visitor leaves, in a conversation that the visitor cannot read."""
    with cluster.visitor("Do you ship to Osaka?", email=CUSTOMER, subject="Typed by the visitor"):
        chat = cluster.accept()
    until(
        "the customer is marked as absent",
        lambda: not cluster.ask("GET", f"/v1/conversations/{chat}")["customer_present"],
    )
    before = len(servers.inbox())
    cluster.say(chat, "We do.")
    until("the reply arrives by email", lambda: len(servers.inbox()) > before, seconds=60)
    assert servers.inbox()[-1]["subject"] == "The shop"
    servers.write("Great!", answers=servers.inbox()[-1])
    continued = cluster.accept()
    assert [one.strip() for one in cluster.heard(continued)] == ["Great!"]
    assert cluster.ask("GET", f"/v1/conversations/{continued}")["attributes"]["staff.in_reply_to"] == chat
    assert [one.strip() for one in cluster.heard(chat)] == ["Do you ship to Osaka?"]


def test_multipart_reply(cluster, servers):
    """A reply with HTML, an inline image, a file, Cc and Bcc is one email with a valid DKIM signature."""
    recipients = {field: f"{field}@customer.test" for field in ("to", "cc", "bcc")}
    servers.write("Please send the manual.", sender=recipients["to"])
    path = f"/v1/conversations/{cluster.accept()}"
    files = {"lid.png": PICTURE, "説明書.csv": "品名 \n.急須\r\n".encode("cp932")}
    image, manual = (
        cluster.ask("POST", f"{path}/files?staged=true&name={quote(name)}", content)["file"]
        for name, content in files.items()
    )
    body = {"text": f"**説明書**です。\n\n.\n\n![](cid:{image})", "media_type": "text/markdown"}
    cluster.ask(
        "POST",
        f"{path}/emails",
        {"body": body, "attachments": [manual]} | {field: [{"address": to}] for field, to in recipients.items()},
    )
    for address in recipients.values():
        (raw,) = until(f"the reply reaches {address}", lambda: servers.raw(address))
        assert servers.is_signed(raw), raw
    assert not servers.is_signed(raw.replace(b"Cc: ", b"Cc: other.")), "the signature does not cover Cc"
    (reply,) = servers.inbox(recipients["to"])
    parts = {part.get_payload(decode=True): part for part in reply.walk()}
    html = reply.get_body(("html",)).get_content()
    assert "<strong>説明書</strong>" in html and f"cid:{parts[PICTURE]['content-id'].strip('<>')}" in html
    assert parts[files["説明書.csv"]].get_filename() == "説明書.csv"
    assert "説明書" in first_line(reply) and recipients["bcc"] not in reply.as_string(), reply


def test_sieve_reject(cluster, servers):
    """A reply that a Sieve filter rejects is marked as undelivered."""
    servers.write("This is my last day.", sender=REJECTING)
    cluster.say(cluster.accept(), "Good luck.")
    reason = until("the rejection is reported", cluster.undelivered)
    assert "left the company" in reason and len(cluster.heard(cluster.last)) == 1


def test_international_email(cluster, servers):
    """An email with raw UTF-8 headers arrives, and the RFC 6533 bounce of its reply is understood."""
    sender = "花子@gone.test"
    with smtplib.SMTP("127.0.0.1", servers.smtp) as server:
        server.sendmail(sender, SHOP, f"From: {sender}\r\nSubject: 急須の蓋\r\n\r\nHello\r\n".encode(), ["SMTPUTF8"])
    conversation = cluster.accept()
    view = cluster.ask("GET", f"/v1/conversations/{conversation}")
    assert view["attributes"]["subject"] == "急須の蓋" and sender in view["customer"], view
    cluster.say(conversation, "Hello")
    reason = until("the reply bounces", cluster.undelivered)
    assert "nobody lives here" in reason
    assert "NOQUEUE" not in (servers.work / "postfix.log").read_text(), (
        "Postfix refused the reply instead of bouncing it"
    )


def test_vacation_loop(cluster, servers):
    """An exchange with vacation(1), which does not mark its replies as automatic, ends by itself."""
    address, home = "away@customer.test", servers.work / "vacation"
    home.mkdir()
    (home / "message").write_text(f"From: {address}\nSubject: Gone fishing\n\nBack on Monday.\n")
    vacation = ["vacation", "-d", "-f", home / "database"]
    run(*vacation, "-i", "-r", "0")
    cluster.file = cluster.file.replace("[[queue]]", '[[queue]]\ngreeting = "We have received your message."')
    cluster.load(servers.resources())
    servers.write("One last question.", sender=address)
    cluster.accept()
    until("the question is acknowledged", lambda: servers.raw(address))
    for count in range(1, ACKNOWLEDGMENTS_MAX + 1):
        # vacation(1) honors `Auto-Submitted`, so a loop needs a gateway that drops such headers. This stands in for it.
        stripped = f"From {SHOP} {time.asctime()}\nFrom: {SHOP}\nTo: {address}\nSubject: Received\n\n"
        environment = os.environ | {"MAIL_CONFIG": str(servers.work / "postfix")}
        run(*vacation, "-m", home / "message", "-a", address, "root", input=stripped, env=environment)
        assert "Back on Monday." in cluster.heard(cluster.accept())[0]
        # The exchange has ended when no acknowledgment arrives.
        if not within(5, lambda: len(servers.raw(address)) > count):
            return
    pytest.fail(f"more than {ACKNOWLEDGMENTS_MAX} acknowledgments were sent to one address")
