"""The email that agents send."""

from harness import within
from mail.messages import SUPPORT, message, plain_text


def test_reply_headers(desk):
    """A reply comes from the support address, in the customer's thread."""
    _, sent = desk.answered("dan@example.net", Subject="Parcel", Message_ID="<dan1@example.net>")
    assert (sent["subject"], sent["in-reply-to"], sent.recipients) == (
        "Re: Parcel",
        "<dan1@example.net>",
        ["dan@example.net"],
    ) and SUPPORT in sent["from"]


def test_reply_references(desk):
    """References of a reply holds the parent's References, then the parent (RFC 5322, 3.6.4)."""
    _, sent = desk.answered("eli@example.net", Message_ID="<eli2@example.net>", References="<eli1@example.net>")
    assert sent["references"].split() == ["<eli1@example.net>", "<eli2@example.net>"], sent["references"]


def test_reply_to_all(desk):
    """The customer's Cc recipients get the reply."""
    _, sent = desk.answered("fay@example.net", Cc="gus@example.net")
    desk.flush()
    assert desk.smtp.to("gus@example.net"), f"sent to {sent.recipients} only"


def test_reply_quotes_question(desk):
    """A reply shows what it answers."""
    _, sent = desk.answered("hui@example.net")
    assert "Where is my parcel?" in plain_text(sent), f"the whole body: {plain_text(sent)!r}"


def test_reply_names_agent(desk):
    """A reply names its author, in From or in a signature."""
    _, sent = desk.answered("ian@example.net")
    assert "mia" in (sent["from"] + plain_text(sent)).lower(), f"From: {sent['from']}; body {plain_text(sent)!r}"


def test_reply_formatted(desk):
    """A formatted reply is sent as HTML."""
    conversation = desk.deliver(message("How do I descale it?")).conversation
    sent = desk.reply(conversation, "Use **citric acid**.", media_type="text/markdown")
    assert sent.get_body(("html",)), f"{sent.get_content_type()}: {plain_text(sent)!r}"


def test_reply_with_attachments(desk):
    """A reply with two files is one email."""
    conversation = desk.deliver(message("Please send the invoice and the label.", From="joy@example.net")).conversation
    desk.take(conversation)
    for name in ("invoice.pdf", "label.pdf"):
        desk.call("POST", f"/v1/conversations/{conversation}/files?name={name}", b"%PDF-1.4 " + name.encode(), "agent")
    desk.call("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": "Both are attached."}}, "agent")
    desk.flush()
    bodies = [plain_text(sent).strip() for sent in desk.smtp.to("joy@example.net") if not sent["auto-submitted"]]
    assert len(bodies) == 1, f"{len(bodies)} emails: {bodies}"


def test_agent_writes_first(desk):
    """An agent starts a conversation by email with a known customer: the email is sent, or the request is refused."""
    desk.call("PATCH", "/v1/contacts/kai", {"add_addresses": [{"channel": "email", "address": "kai@example.net"}]})
    start = {
        "channel": "email",
        "customer": "kai",
        "attributes": {"subject": "Your repair", "email": "kai@example.net"},
        "message": {"text": "It is ready."},
    }
    code = desk.try_call("POST", "/v1/conversations", start, "agent").status
    desk.flush()
    assert code >= 400 or desk.smtp.to("kai@example.net"), f"HTTP {code}, and nothing was sent"


def test_forward_to_supplier(desk):
    """A supplier whom the agent adds gets the customer's question, and their answer is not relayed to the customer."""
    conversation, _ = desk.answered("liv@example.net")
    supplier = {"name": "supplier", "at": {"account": "support", "address": "sales@maker.example"}}
    desk.call("POST", f"/v1/conversations/{conversation}/external-participants", supplier, "agent")
    desk.reply(conversation, "Can you look at this?")
    asked = within(10, lambda: desk.smtp.to("sales@maker.example"))[0]
    desk.deliver(message("Your purchase price is 4 EUR.", From="sales@maker.example", In_Reply_To=asked["message-id"]))
    desk.flush()
    has_question = b"Where is my parcel?" in asked.raw
    is_passed_on = any(b"purchase price" in sent.raw for sent in desk.smtp.to("liv@example.net"))
    assert has_question and not is_passed_on, (
        f"the supplier got the question: {has_question}; the customer got the supplier's answer: {is_passed_on}"
    )
