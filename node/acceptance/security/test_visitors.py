"""What anonymous visitors can consume and claim."""

import secrets
import smtplib
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from harness import RICH, claims_of, require, within
from security.server import Tenant


def assert_files_are_accepted(tenant):
    hana = tenant.customer("hana")
    upload = tenant.upload(tenant.start(hana), hana, "receipt.txt", b"a receipt")
    assert upload.ok, f"another customer's upload: {upload}"
    tenant.email("ken@example.org", "Invoice", "See the file.", attachment=b"an invoice")
    (thread,) = tenant.conversations("email")
    assert {"mail.eml", "attachment.bin"} <= set(tenant.files(thread)), "an email was accepted without its files"


def count_conversations(tenant, visitors, body, headers=lambda _: {}):
    """Tries to start 20 conversations as each of several new visitors, and returns how many were started."""

    def start(number):
        token = tenant.visit(headers=headers(number)).json.get("token")
        return (
            sum(tenant.call("POST", "/v1/conversations", token, body, headers(number)).ok for _ in range(20))
            if token
            else 0
        )

    require(tenant.start(tenant.visitor()), "visitors cannot start conversations")
    with ThreadPoolExecutor(4) as pool:
        return sum(pool.map(start, range(visitors)))


@pytest.mark.profile("budgets")
def test_one_visitor_cannot_block_uploads(server):
    """Uploads that a visitor announces and never sends do not block other people's files or email attachments."""
    tenant = Tenant(server)
    visitor = tenant.visitor()
    chat = tenant.start(visitor)
    tenant.announce_upload(chat, visitor).require()
    for _ in range(1000):
        if not tenant.announce_upload(chat, visitor).ok:
            break
    tenant.close(chat)
    assert_files_are_accepted(tenant)


def test_many_visitors_cannot_block_uploads(server):
    """Unfinished uploads of many visitors, from addresses without a budget, leave room for customers and email."""
    tenant = Tenant(server)

    def announce(_):
        visitor = tenant.visitor()
        chat = tenant.start(visitor)
        return sum(tenant.announce_upload(chat, visitor).ok for _ in range(8))

    announce(0)
    with ThreadPoolExecutor(4) as pool:
        require(sum(pool.map(announce, range(130))) > 100, "visitors cannot upload")
    assert_files_are_accepted(tenant)


@pytest.mark.profile("budgets")
def test_visitors_at_one_address_share_a_budget(server):
    """New visitor tokens do not multiply what one address can keep in memory."""
    attributes = {f"a{number}": secrets.token_hex(512) for number in range(60)}
    for days in (300, 1):
        schedule = {"at_ms": int(time.time() * 1000) + days * 86_400_000}
        started = count_conversations(Tenant(server), 30, {"attributes": attributes, "schedule": schedule})
        assert started <= 200, (
            f"one address started {started} of 600 conversations of 60 KiB, scheduled {days} days ahead"
        )


@pytest.mark.profile("budgets")
def test_forwarding_headers_do_not_reset_the_budget(server):
    """A forged `X-Forwarded-For` gives no new budget, and an exhausted address does not affect anyone else."""
    tenant = Tenant(server)

    def forged(number):
        return {"X-Forwarded-For": f"198.51.100.{number}", "Forwarded": f"for=198.51.100.{number}"}

    started = count_conversations(tenant, 30, {}, forged)
    assert started <= 200, f"one address started {started} of 600 conversations"
    elsewhere = tenant.visit(source="127.0.0.2")["token"]
    for token, source in ((elsewhere, "127.0.0.2"), (tenant.customer("hana"), "127.0.0.1")):
        response = server.call("POST", "/v1/conversations", token, {}, source=source)
        assert response.ok, f"someone else at {source}: {response}"


def test_visitor_attributes_leave_room_for_staff(server):
    """A visitor who uses all 64 attributes does not stop staff from tagging, annotating or mentioning a colleague."""
    tenant = Tenant(server, '[[tag]]\nname = "abuse"\n')
    chat = tenant.start(tenant.visitor(), **{f"a{number}": "x" for number in range(64)})
    tenant.assign(chat)
    responses = [
        tenant.post(chat, "/tags", tenant.ann, {"add": ["abuse"]}, "PATCH"),
        tenant.note(chat, tenant.ann, "Please look.", mentions=[tenant.agents["sue"]]),
        tenant.post(chat, "/attributes", tenant.ann, {"attributes": {"risk": "high"}}, "PATCH"),
    ]
    assert all(response.ok for response in responses), responses


def test_visitor_tokens_grant_nothing_else(server):
    """The widget refuses other origins and adopts no other token's identity. Visitors cannot set trusted attributes."""
    tenant, other = Tenant(server), Tenant(server)
    assert tenant.visit(headers={"Origin": "https://shop.example.org.example.net"}).status == 403, (
        "another origin got a token"
    )
    foreign = other.visitor()
    for token in (tenant.customer("hana"), tenant.sue, foreign):
        assert claims_of(tenant.visitor(token))["sub"] != claims_of(token)["sub"], (
            "the widget adopted another token's identity"
        )
    assert not server.call("POST", "/v1/me/identify", tenant.customer("hana"), {"visitor": foreign}).ok, (
        "another tenant's visitor was merged"
    )
    visitor = tenant.visitor()
    for body in [
        {"customer": "hana"},
        *({"attributes": {name: "1"}} for name in ("token.vip", "staff.vip", "staff.outsider.x")),
    ]:
        assert not server.call("POST", "/v1/conversations", visitor, body).ok, f"accepted: {body}"


def test_malformed_rich_messages_are_rejected(server):
    """A rich message with the wrong shape is rejected as a first message, over REST and over a WebSocket."""
    tenant = Tenant(server)
    visitor = tenant.visitor()
    chat = tenant.start(visitor)
    tenant.say(chat, visitor, '{"text": "hi"}', media_type=RICH).require()
    with server.connect(visitor) as connection:
        for text in ('{"text": "hi", "cards": [null]}', '{"text": "hi", "choices": 7}', '{"text": {}}', "null"):
            body = {"text": text, "media_type": RICH}
            assert not tenant.say(chat, visitor, **body).ok, f"accepted over REST: {text}"
            assert not server.call("POST", "/v1/conversations", visitor, {"message": body}).ok, (
                f"accepted as a first message: {text}"
            )
            assert connection.ask({"type": "message", "conversation": chat, "body": body})["type"] == "error", (
                f"accepted as a frame: {text}"
            )


def test_blocked_senders_are_refused(server):
    """The block list stops a contact, an address range and an email domain, and nobody else."""
    entries = {"contact": "mallory", "network": "127.0.0.64/26", "email": "spam.example"}
    tenant = Tenant(
        server, "".join(f'[[blocklist]]\nname = "{field}"\n{field} = "{value}"\n' for field, value in entries.items())
    )
    tenant.start(tenant.visitor())
    tenant.email("hana@example.org", "Question", "Hello")
    assert within(10, lambda: server.call("POST", "/v1/conversations", tenant.customer("mallory"), {}).status == 403), (
        "the contact is not blocked"
    )
    assert tenant.visit(source="127.0.0.70").status == 403, "the address range is not blocked"
    with suppress(smtplib.SMTPResponseException):
        tenant.email("offers@mail.spam.example", "Offer", "Hello")
    assert len(tenant.conversations("email")) == 1, "the email domain is not blocked"
