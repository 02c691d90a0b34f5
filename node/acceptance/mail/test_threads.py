"""Which conversation an email joins, and who else takes part in it."""

from mail.messages import BILLING, SUPPORT, message


def test_reply_by_references(desk):
    """A reply to the agent's email joins its conversation, under any subject."""
    conversation, sent = desk.answered("jo@example.net")
    result = desk.deliver(
        message("Thank you.", From="jo@example.net", Subject="AW: [EXT] something else", In_Reply_To=sent["message-id"])
    )
    assert result.conversation == conversation, result


def test_delivered_twice(desk):
    """The same email delivered twice is one message."""
    raw = message("Hello")
    assert desk.deliver(raw).is_new and desk.deliver(raw).conversation is None


def test_colleague_replies_to_all(desk):
    """A colleague in Cc replies to all on the customer's email: it is the same conversation."""
    first = desk.deliver(
        message(
            "Please quote 40 cups.",
            From="lea@example.net",
            Cc="max@example.net",
            Subject="Quote",
            Message_ID="<lea1@example.net>",
        )
    )
    result = desk.deliver(
        message(
            "Make that 60.",
            From="max@example.net",
            Subject="Re: Quote",
            In_Reply_To="<lea1@example.net>",
            References="<lea1@example.net>",
        )
    )
    assert result.conversation == first.conversation, "a second conversation"


def test_third_party_is_named(desk):
    """A third party answers the agent's email: the agent sees that it is not the customer."""
    _, sent = desk.answered("nia@example.net")
    result = desk.deliver(
        message("Refund it to my account.", From="Otto Kern <otto@example.com>", In_Reply_To=sent["message-id"])
    )
    assert "otto" in result.shown.lower(), (
        f"author {result.messages[0]['author']}, shown under the name {result.attributes['name']!r}"
    )


def test_cc_is_shown(desk):
    """The agent sees who else received the email."""
    result = desk.deliver(message("Please quote 40 cups.", Cc="Rui Sa <rui@example.net>"))
    assert "rui@example.net" in result.shown, f"attributes {sorted(result.attributes)}"


def test_two_mailboxes(desk):
    """Separate emails with one subject to support and to billing stay apart, and each is answered from its address."""
    first = desk.deliver(message("My lid is broken.", From="sam@example.net", Subject="Order 4711"))
    second = desk.deliver(
        message("I was charged twice.", From="sam@example.net", To=BILLING, Subject="Order 4711"), to=BILLING
    )
    reply = desk.reply(first.conversation, "We will send a new lid.")
    assert second.is_new and SUPPORT in reply["from"], (
        f"one conversation: {not second.is_new}; the reply about the lid came from {reply['from']}"
    )


def test_recipient_for_rules(desk):
    """Rules and agents can tell to which address an email was written (an alias, a plus tag)."""
    result = desk.deliver(message("I want to return it.", To="returns@shop.example"))
    assert "returns@shop.example" in result.shown, f"attributes {sorted(result.attributes)}"


def test_redaction_reaches_replies(desk):
    """Redacting a whole email removes its subject and quotes of its text from the rest of the conversation."""
    conversation, sent = desk.answered("zoe@example.net", Subject="Diagnosis")
    reply = message(
        "> Where is\n> my parcel?\n\nFound it.",
        From="zoe@example.net",
        Subject="Re: Diagnosis",
        In_Reply_To=sent["message-id"],
    )
    seen = desk.deliver(reply, "zoe@example.net")
    assert seen.conversation == conversation and "my parcel" in seen.text, seen
    first = next(entry["content"]["of"] for entry in desk.entries(conversation) if entry["content"]["kind"] == "email")
    desk.call("POST", f"/v1/conversations/{conversation}/entries/{first}/redact", {})
    shown = desk.call("GET", f"/v1/conversations/{conversation}/export").text
    assert "Found it." in shown and "Diagnosis" not in shown and "my parcel" not in shown
