"""Whether redaction and erasure reach every copy."""

import email
import email.policy
import os
import re

from harness import require, until, within
from security.server import CARD, ERASURE_DEADLINE_S, REDACT_CARDS, Tenant, found_in, webhook

FULL_WIDTH = str.maketrans("0123456789-", "０１２３４５６７８９－")
CARD_PATTERN = re.compile(r"4111[ -]1111|４１１１")


def test_redaction_covers_email(server):
    """A card number in an email is stored nowhere, including the original, whatever its transfer encoding."""
    tenant = Tenant(server, REDACT_CARDS)
    for encoding in ("7bit", "base64", "quoted-printable"):
        tenant.email(
            f"{encoding}@example.org", f"Payment with {CARD}", f"{'Hello. ' * 8}My card is {CARD}.", encoding=encoding
        )
    for thread in tenant.conversations():
        require("My card is" in tenant.transcript(thread), "the message is missing")
        assert CARD not in tenant.transcript(thread) + tenant.get(thread).text, "the conversation has the number"
        for name, file in tenant.files(thread).items():
            raw = server.call("GET", f"/v1/files/{file}", tenant.sue).require().text
            parts = email.message_from_string(raw, policy=email.policy.default).walk()
            decoded = [part.get_content() for part in parts if part.get_content_maintype() == "text"]
            assert not any(CARD in text for text in (raw, *decoded)), f"{name} has the number"


def test_redaction_covers_chat(server):
    """Card numbers in messages, notes, attributes and ratings reach no transcript, report, feed or webhook."""
    tenant = Tenant(server, REDACT_CARDS + webhook("$WEB/hook/redaction"))
    hana = tenant.customer("hana")
    chat = tenant.start(hana, CARD, note=CARD)
    tenant.assign(chat)
    for text in (CARD.translate(FULL_WIDTH), CARD.replace(" ", "-")):
        tenant.say(chat, hana, text).require()
    tenant.note(chat, tenant.ann, CARD).require()
    tenant.close(chat)
    tenant.post(chat, "/rating", hana, {"rating": 5, "comment": CARD}).require()
    until("the webhook gets the rating", lambda: "rated" in str(server.web.received("/hook/redaction")))
    copies = tenant.listings() | {
        "export": tenant.get(chat, "/export").require().text,
        "webhook": str(server.web.received("/hook/redaction")),
    }
    assert not (found := [name for name, text in copies.items() if CARD_PATTERN.search(text)]), found


def test_redaction_tells_cards_from_other_numbers(server):
    """Card numbers are redacted with any common separator. Order numbers, IMEIs and IBANs are kept."""
    tenant = Tenant(server, REDACT_CARDS)
    hana = tenant.customer("hana")
    chat = tenant.start(hana)

    def is_kept(text):
        tenant.say(chat, hana, text).require()
        messages = [
            entry["content"]
            for entry in tenant.get(chat, "/entries")["entries"]
            if entry["content"]["kind"] == "message"
        ]
        return messages[-1]["body"]["text"] == text

    cards = [CARD.replace(" ", separator) for separator in ("ー", "–", ".", "\n")] + [
        CARD.replace(" ", "-").translate(FULL_WIDTH)
    ]
    assert not (kept := [card for card in cards if is_kept(card)]), f"not redacted: {kept}"
    # The order number and the IMEI pass the Luhn check.
    others = ("1234 5678 9012 3452", "490154203237518", "DE89 3704 0044 0532 0130 00")
    assert not (hidden := [number for number in others if not is_kept(number)]), f"redacted: {hidden}"


def test_erasure_reaches_webhooks(server):
    """Erased content is not sent to a webhook, neither when its receiver recovers nor in a replay."""
    web, path = server.web, "/hook/unavailable"
    web.unavailable.add(path)
    tenant = Tenant(server, webhook(f"$WEB{path}"))
    tenant.close(tenant.start(tenant.customer("okapi-id"), "okapi message"))
    first, ken = tenant.admin("GET", "/feed")["events"][0]["id"], tenant.customer("ken")
    # More events than fit on one page of the feed, so that the marked ones are on a page that can be cached.
    other = tenant.start(ken)
    for number in range(70):
        tenant.say(other, ken, f"other traffic {number}").require()
    until("the events are waiting for a retry", lambda: "503" in tenant.admin("GET", "/webhooks/hook/deliveries").text)
    server.call("DELETE", "/v1/contacts/okapi-id", tenant.sue).require()
    require("okapi" not in tenant.admin("GET", "/feed").text, "the feed still has the content")
    web.unavailable.remove(path)

    def delivered(skip):
        def is_complete():
            status = tenant.admin("GET", "/webhooks")["webhooks"][0]
            return "conversation.erased" in str(web.received(path)[skip:]) and not status["in_flight"]

        until("the webhook has caught up", is_complete, 120)
        return web.received(path)[skip:]

    late = delivered(0)
    tenant.admin("POST", "/webhooks/hook/replay", {"after": first}).require()
    for when, requests in {"after the erasure": late, "in a replay": delivered(len(late))}.items():
        assert not (found := set(re.findall(r"okapi[ -]\w+", str(requests)))), f"sent {when}: {found}"


def test_erasure_releases_file_storage(server):
    """Erasing a contact or a conversation releases its files' space, so that the quota is not a lifetime total."""
    for path in ("/v1/contacts/hana", "/v1/conversations/{chat}"):
        tenant, size = Tenant(server), 2 << 20
        hana = tenant.customer("hana")
        chat = tenant.start(hana)
        tenant.upload(chat, hana, "a.bin", os.urandom(size)).require()
        tenant.close(chat)

        def used():
            return tenant.admin("GET", "/disk-usage")["files"]["bytes"]

        until("the file is counted", lambda: used() >= size)
        server.call("DELETE", path.format(chat=chat), tenant.sue).require()
        assert within(10, lambda: used() < size / 2), f"{used()} bytes are in use after DELETE {path}"


def test_erasure_removes_every_copy(server):
    """An erased contact appears in no list, report, search, link, log or new backup, and in time not on disk either."""
    survey = '[[survey]]\nname = "s"\nquestions = [{ name = "why" }]\n'
    tenant = Tenant(server, webhook("$WEB/hook/erasure") + survey)
    visitor, hana = tenant.visitor(), tenant.customer("zebra-id", attributes={"name": "zebra name"})
    chat = tenant.start(visitor, "zebra message", topic="zebra topic", unanswered="zebra question")
    server.call("POST", "/v1/me/identify", hana, {"visitor": visitor}).require()
    server.call(
        "PATCH",
        "/v1/contacts/zebra-id",
        tenant.sue,
        {"add_addresses": [{"channel": "email", "address": "zebra@example.org"}]},
    ).require()
    for is_authentic in (False, True):
        tenant.email("zebra@example.org", "zebra subject", "zebra email", is_authentic=is_authentic)
    tenant.assign(chat)
    tenant.say(chat, tenant.ann, "zebra answer").require()
    tenant.note(chat, tenant.ann, "zebra note", mentions=[tenant.agents["bob"]]).require()
    file = tenant.upload(chat, hana, "zebra.txt", b"zebra file")["file"]
    link = server.call("GET", f"/v1/files/{file}/link", hana)["url"]
    for conversation in tenant.conversations():
        tenant.close(conversation)
    survey_path = "/v1/surveys/" + tenant.get(chat, "/survey", hana)["survey"]["token"]
    server.call("POST", survey_path, body={"answers": {"why": "zebra opinion"}}).require()
    require(
        sum("zebra" in text for text in tenant.listings().values()) >= 4, "the marker is not found before the erasure"
    )

    server.call("DELETE", "/v1/contacts/zebra-id", tenant.sue).require()
    until("the webhook is notified", lambda: "conversation.erased" in str(server.web.received("/hook/erasure")))
    copies = tenant.listings() | {
        "search": server.call("GET", "/v1/search?text=zebra", tenant.sue).require().text,
        "link": server.call("GET", link).text,
        "deliveries": tenant.admin("GET", "/webhooks/hook/deliveries").require().text,
        "log": server.log(),
    }
    assert not (found := [name for name, text in copies.items() if "zebra" in text]), found
    assert not server.call("GET", survey_path).ok, "the survey link still works"
    assert within(ERASURE_DEADLINE_S + 20, lambda: not found_in(server.data, "zebra"), 2), "the marker is still on disk"
    server.node.run("backup", "create", server.folder / "after-erasure")
    assert not found_in(server.folder / "after-erasure", "zebra"), "the marker is in a new backup"
