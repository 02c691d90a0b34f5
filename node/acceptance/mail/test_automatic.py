"""Automatic replies, loops, bounces and spam."""

import json
from contextlib import contextmanager

from harness import until, within
from harness.smtp import TOO_LARGE
from mail.messages import headers_of, message, multipart, text


def test_out_of_office_not_answered(desk):
    """An automatic reply gets no acknowledgment."""
    desk.deliver(message("I am away.", From="tom@example.net", Auto_Submitted="auto-replied"), "")
    desk.flush()
    assert not desk.smtp.to("tom@example.net")


def test_out_of_office_reopens(desk):
    """An out-of-office reply to the closing answer does not put the conversation back in the queue."""
    conversation, sent = desk.answered("uma@example.net")
    desk.close(conversation)
    result = desk.deliver(
        message("I am away.", From="uma@example.net", Auto_Submitted="auto-replied", In_Reply_To=sent["message-id"]),
        "",
        sent.sender,
    )
    assert not result.conversation, f"phase {result.view['phase']}"


def test_no_reply_not_acknowledged(desk):
    """MAILER-DAEMON, no-reply and X-Auto-Response-Suppress get no acknowledgment (RFC 3834, section 2)."""
    senders = {
        "mailer-daemon@example.net": {},
        "no-reply@example.net": {},
        "vic@example.net": {"X_Auto_Response_Suppress": "All"},
    }
    for sender, headers in senders.items():
        desk.deliver(message("A notice.", From=sender, **headers), sender)
    desk.flush()
    assert not any(map(desk.smtp.to, senders)), (
        f"acknowledged: {[sender for sender in senders if desk.smtp.to(sender)]}"
    )


def test_loop_with_other_help_desk(desk):
    """Another help desk confirms each email under a new subject, with no marking header: it ends within five rounds."""
    other = "desk@vendor.example"
    for turn in range(1, 31):
        result = desk.deliver(message("We have opened a ticket.", From=other, Subject=f"Ticket {turn} received"), other)
        # The exchange has ended when no acknowledgment arrives.
        if not within(3, lambda: len(desk.smtp.to(other)) >= turn):
            break
        desk.close(result.conversation)  # as an agent or a rule would
    assert len(desk.smtp.to(other)) <= 5, f"{len(desk.smtp.to(other))} acknowledgments to one address in {turn} rounds"


@contextmanager
def rule(desk, trigger, action):
    """Adds an automation rule, and yields a function that returns its statistics."""
    desk.admin(
        "PUT", "/resources/automation_rule/case", {"title": "Case", "trigger": trigger, "actions": [action]}
    ).require()
    try:
        yield lambda: desk.admin("GET", "/automation/stats")["rules"][0]
    finally:
        desk.admin("DELETE", "/resources/automation_rule/case").require()


def test_loop_with_automation_rule(desk):
    """A rule that answers every email marks its replies, stops visibly at the limit, and ignores quarantined email."""
    other = "robot@vendor.example"
    with rule(desk, {"type": "message_received"}, {"type": "reply", "text": "Thank you."}) as stats:
        desk.deliver(message("Buy now.", From="seller@example.net", X_Spam_Flag="YES"), "seller@example.net")
        for turn in range(1, 8):
            desk.deliver(message(f"Update {turn}.", From=other, Subject="Your ticket"), other)
            until("the rule runs", lambda: stats()["runs"] >= turn)
        assert (stats()["runs"], stats()["last_failure"]["error"]["code"]) == (7, "reply_limit"), stats()
    desk.flush()
    assert [sent["auto-submitted"] for sent in desk.smtp.to(other)] == ["auto-replied"] * 5, len(desk.smtp.to(other))
    assert not desk.smtp.to("seller@example.net")


def test_event_starts_conversation(desk):
    """An event makes a rule write to a contact, whose answer opens that conversation."""
    address = "cart@example.net"
    earlier = desk.deliver(
        message("Hello.", From=address, Authentication_Results="mx.example; dmarc=pass header.from=example.net"),
        address,
    )
    desk.close(earlier.conversation)
    start = {
        "type": "start_conversation",
        "account": "support",
        "queue": earlier.view["queue"],
        "subject": "Cart {{ event_id }}",
        "text": "Questions?",
    }
    with rule(desk, {"type": "event", "event_type": "cart"}, start):
        desk.call(
            "POST",
            "/v1/events",
            {"specversion": "1.0", "id": "7", "source": "/shop", "type": "cart", "subject": f"mailto:{address}"},
        )
        (sent,) = until(
            "the email is sent", lambda: [sent for sent in desk.smtp.to(address) if sent["subject"] == "Cart 7"]
        )
    answer = desk.deliver(message("Yes.", From=address, In_Reply_To=sent["message-id"]), address, sent.sender)
    assert answer.of_kind("automation") and answer.text == "Yes.", answer


def report(kind, notice, fields, sent, **headers):
    return multipart(
        f"report; report-type={kind}",
        text(notice),
        f"Content-Type: message/{kind}\n\n{fields}\n",
        f"Content-Type: text/rfc822-headers\n\n{headers_of(sent)}\n",
        **{"From": "MAILER-DAEMON@mx.example", **headers},
    )


def status(address, action, diagnostic):
    return (
        f"Reporting-MTA: dns; mx.example\n\nFinal-Recipient: rfc822; {address}\n"
        f"Action: {action}\nStatus: 5.1.1\nDiagnostic-Code: smtp; {diagnostic}"
    )


def test_bounce(desk):
    """A standard bounce (RFC 3464) marks the reply as undelivered; a delay warning does not."""
    _, sent = desk.answered("wes@example.net")
    delayed = desk.deliver(
        report("delivery-status", "Delayed.", status("wes@example.net", "delayed", "451 later"), sent), "", sent.sender
    )
    result = desk.deliver(
        report("delivery-status", "Failed.", status("wes@example.net", "failed", "550 no such user"), sent),
        "",
        sent.sender,
    )
    assert not delayed.conversation and result.undelivered == ["550 no such user"]


def test_refused_by_own_server(desk):
    """A reply that the outgoing server refuses is marked as undelivered."""
    conversation = desk.deliver(message("Please send the manual.")).conversation
    desk.take(conversation)
    desk.call(
        "POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": f"This is {TOO_LARGE}."}}, "agent"
    )
    assert within(10, lambda: "size exceeds" in json.dumps(desk.entries(conversation))), "no notice"


def test_bounce_after_close(desk):
    """The agent replies and closes, then the reply bounces: the conversation is reopened."""
    conversation, sent = desk.answered("val@example.net")
    desk.close(conversation)
    result = desk.deliver(
        report("delivery-status", "Failed.", status("val@example.net", "failed", "550 no such user"), sent),
        "",
        sent.sender,
    )
    assert result.conversation, (
        f"it stays closed; its last entry is {desk.entries(conversation)[-1]['content']['kind']!r}"
    )


def test_bounce_reason(desk):
    """The reason of a bounce is complete when it is folded or contains a semicolon, as Postfix writes it."""
    _, sent = desk.answered("xia@example.net")
    reason = "554 5.7.1 Service unavailable; Client host\n    [192.0.2.7] blocked using list.example"
    result = desk.deliver(
        report("delivery-status", "Failed.", status("xia@example.net", "failed", reason), sent), "", sent.sender
    )
    assert "blocked" in result.undelivered[0], result.undelivered


def test_bounce_in_plain_text(desk):
    """A bounce in plain text marks the reply as undelivered and is not the customer's message.

    qmail, older versions of Exim, Yahoo and carriers send such bounces.
    """
    _, sent = desk.answered("yan@example.net")
    body = (
        "This address failed permanently:\n\n<yan@example.net>:\n550 no such user\n\n"
        f"--- Copy of the message ---\n\n{headers_of(sent)}"
    )
    result = desk.deliver(
        message(body, From="MAILER-DAEMON@mx.example", Subject="failure notice", X_Failed_Recipients="yan@example.net"),
        "",
        sent.sender,
    )
    assert result.undelivered and not result.messages, (
        f"undelivered {result.undelivered}; author {[entry['author'] for entry in result.messages]}"
    )


def test_refused_by_filter(desk):
    """A Sieve `reject` (RFC 5429) arrives as a `deleted` disposition notice, which the agent sees."""
    _, sent = desk.answered("abe@example.net")
    fields = (
        f"Final-Recipient: rfc822; abe@example.net\nOriginal-Message-ID: {sent['message-id']}\n"
        "Disposition: automatic-action/MDN-sent-automatically; deleted"
    )
    result = desk.deliver(
        report("disposition-notification", "Rejected: this person has left the company.", fields, sent), "", sent.sender
    )
    assert "left the company" in "".join(result.undelivered) and not result.messages, result.entries


def test_read_receipt(desk):
    """A read receipt sent from the customer's own address does not reopen the conversation."""
    conversation, sent = desk.answered("bea@example.net")
    desk.close(conversation)
    fields = (
        f"Final-Recipient: rfc822; bea@example.net\nOriginal-Message-ID: {sent['message-id']}\n"
        "Disposition: manual-action/MDN-sent-manually; displayed"
    )
    result = desk.deliver(
        report("disposition-notification", "It was displayed.", fields, sent, From="bea@example.net"), "bea@example.net"
    )
    assert not result.conversation, result


def test_spam_verdict(desk):
    """An email that the spam filter flagged is not acknowledged."""
    result = desk.deliver(
        message("Cheap watches.", From="forged@example.com", X_Spam_Flag="YES", X_Spam_Status="Yes, score=19.2")
    )
    desk.flush()
    assert not desk.smtp.to("forged@example.com"), f"acknowledged; attributes {sorted(result.attributes)}"
