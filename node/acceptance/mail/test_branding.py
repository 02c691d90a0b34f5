"""Emailed transcripts and survey invitations."""

import re
from datetime import UTC, datetime

from harness import until
from mail.messages import attachment, multipart, text


def parts(email):
    return [email.get_body(subtype).get_content() for subtype in ("plain", "html")]


def test_transcript_is_readable(desk):
    """A transcript has text and HTML with the brand, the names and the customer's time zone, and no internal IDs."""
    conversation, _ = desk.answered("transcript@example.com")
    path = f"/v1/conversations/{conversation}"
    desk.call("PATCH", f"{path}/attributes", {"attributes": {"time_zone": "Asia/Tokyo"}})
    desk.call("POST", f"{path}/transcript", {"address": "copy@example.com"})
    (email,) = until("the transcript is sent", lambda: desk.smtp.to("copy@example.com"))
    assert email["subject"] == "Your conversation with The shop"
    for part in parts(email):
        assert all(word in part for word in ("The shop", "Ann Lee", "It left today.", "Asia/Tokyo")), part
        assert "conv_" not in part and "**" not in part


def test_survey_has_rating_links(desk):
    """An invitation links to each rating, and opening such a link records nothing."""
    conversation, _ = desk.answered("survey@example.com")
    campaign = {
        "account": "support",
        "subject": "How did we do?",
        "text": "Thank you for contacting us.",
        # It is noon there, which is within the campaign's sending hours.
        "time_zone": f"Etc/GMT{datetime.now(UTC).hour - 12:+d}",
        "queue": desk.call("GET", f"/v1/conversations/{conversation}")["queue"],
    }
    survey = {
        "questions": [{"name": "stars", "type": "satisfaction"}],
        "delayed": {"after_ms": 0, "campaign": "feedback"},
    }
    desk.admin("PUT", "/resources/campaign/feedback", campaign).require()
    desk.admin("PUT", "/resources/survey/later", survey).require()
    try:
        desk.close(conversation)
        (email,) = until(
            "the invitation is sent",
            lambda: [email for email in desk.smtp.to("survey@example.com") if email["subject"] == campaign["subject"]],
        )
        for part in parts(email):
            links = re.findall(r"/survey#([\w-]+)&(?:amp;)?rating=(\d)", part)
            assert [rating for _, rating in links] == list("12345"), part
        assert not desk.call("GET", f"/v1/surveys/{links[0][0]}")["answered"]
    finally:
        desk.admin("DELETE", "/resources/survey/later").require()


def test_transcript_omits_forwards(desk):
    """A transcript has neither the text nor the files of an email that staff forwarded."""
    body = (
        "A difficult customer.\n\n---------- Forwarded message ---------\nFrom: Uma Voss <uma@example.net>\n"
        "Date: Mon, 5 Oct 2026 at 10:00\nSubject: Invoice\nTo: <mia@shop.example>\n\nI need my invoice."
    )
    file = attachment("margins.csv", b"1,2", "text/csv")
    seen = desk.deliver(
        multipart("mixed", text(body, "plain"), file, From="Mia <mia@shop.example>", Subject="Fwd: Invoice")
    )
    assert "uma@example.net" in seen.customer and "difficult" in seen.text and seen.names == ["margins.csv"], seen
    desk.reply(seen.conversation, "Here it is.")
    desk.call("POST", f"/v1/conversations/{seen.conversation}/transcript", {"address": "uma.copy@example.com"})
    (email,) = until("the transcript is sent", lambda: desk.smtp.to("uma.copy@example.com"))
    for part in parts(email):
        assert "Here it is." in part and "difficult" not in part and "margins" not in part
