"""Receiving over LMTP and IMAP."""

import json
import smtplib
import time

from harness import within
from mail.messages import FETCHED, LOCKED, attachment, message, multipart, text


def test_lmtp_offers_smtputf8(desk):
    """LMTP offers SMTPUTF8; without it Postfix returns email that has UTF-8 in its headers."""
    with smtplib.LMTP("127.0.0.1", desk.node.lmtp_port, local_hostname="mx.example") as server:
        server.ehlo()
        assert server.has_extn("smtputf8"), sorted(server.esmtp_features)


def test_large_attachment(desk):
    """An attachment of 10.5 MiB arrives byte for byte."""
    result = desk.deliver(
        multipart("mixed", text("The video is attached."), attachment("crack.mp4", bytes(10_752 << 10), "video/mp4"))
    )
    assert result.names == ["crack.mp4"] and result.content(result.files[0]) == bytes(10_752 << 10), result


def fetched(desk, *emails):
    """Adds emails to the IMAP folder and waits until a later one is fetched.

    Returns the entries of all open conversations as JSON.
    """
    last = {"raw": message("The last one.", To=FETCHED)}
    added = [
        {"seen": False, "arrived": time.time(), **stored, "raw": stored["raw"].replace(b"\n", b"\r\n")}
        for stored in (*emails, last)
    ]
    desk.imap.inbox += added
    assert within(40, lambda: added[-1]["seen"]), "the mailbox was not read"
    return json.dumps([desk.entries(conversation) for conversation in desk.open_conversations()])


def test_imap_fetches(desk):
    """Unread email is fetched and marked as read."""
    assert "The last one." in fetched(desk)


def test_imap_read_elsewhere(desk):
    """A new email that was opened in webmail first is still fetched."""
    fetched(desk)
    assert "Opened on a phone." in fetched(desk, {"raw": message("Opened on a phone.", To=FETCHED), "seen": True}), (
        "never fetched"
    )


def test_imap_too_large(desk):
    """An email of 17 MB is fetched with its attachment."""
    raw = multipart(
        "mixed",
        text("Photos of the damage."),
        attachment("photos.zip", bytes(13 << 20)),
        To=FETCHED,
        From="moe@example.net",
    )
    texts = fetched(desk, {"raw": raw})
    assert "Photos of the damage." in texts and "photos.zip" in texts


def test_imap_login_fails(desk):
    """A mailbox that refuses the password (as Microsoft 365 does) is shown as failing."""
    assert within(40, lambda: sum(LOCKED in login for login in desk.imap.logins) > 1), "no login was tried"
    state = next(channel for channel in desk.admin("GET", "/channels")["channels"] if channel["name"] == "locked")
    assert "failing" in json.dumps(state), state
